"""The spelling of an argument decides whether it is a report or a host."""

from pathlib import Path

import click
import pytest

from support.cli.fixtures import home
from tui.cli.config import Options, advise_on_folder, resolve
from tui.cli.report_names import names_file

__all__ = ["home"]
pytestmark = pytest.mark.usefixtures("home")

FILES = (
    "./alpha . .. ../alpha/ /tmp/alpha ~/alpha reports/alpha ./me@alpha cib.xml CIB.XML cib.xml.gz "
    "cib.xml.live cib-12.raw report.tar report.tar.gz sos.tar.xz report.tgz pe-input-3.bz2"
)
HOSTS = (
    "alpha alpha/ root@alpha:22 DOMAIN/user@alpha ssh://alpha ssh://cib.xml/ [::1]:22 10.0.0.1 "
    "kvm1.gz kvm1.xz alpha.example.zip alpha.example.live xml tar"
)


@pytest.mark.parametrize("word", FILES.split())
def test_a_file(word):
    assert names_file(word)


@pytest.mark.parametrize("word", HOSTS.split())
def test_a_host(word):
    assert not names_file(word)


def test_a_folder_does_not_take_the_name_of_a_host(home, monkeypatch):
    monkeypatch.chdir(home)
    (home / "alpha").mkdir()
    options = Options(hosts=("alpha",))
    assert (resolve(options).hosts, resolve(options).report) == (("alpha",), None)
    assert "./alpha" in advise_on_folder(options, "check its name")
    assert resolve(Options(hosts=("./alpha",))).report == Path("alpha")


@pytest.mark.parametrize(
    ("file", "text"),
    [
        (".ssh/config", "Host a.xml"),
        (".ssh/config", "Host *.xml !b.xml\nHost * b* *.*"),
        (".config/vmferry/config.toml", '[clusters.a]\nhosts = ["a.xml"]'),
    ],
)
def test_a_configured_host_keeps_its_name(home, file, text):
    (home / file).parent.mkdir(parents=True)
    (home / file).write_text(text)
    for host in ("a.xml", "root@a.xml"):
        assert resolve(Options(hosts=(host,))).hosts == (host,)
    for report in ("./a.xml", "./root@a.xml", "b.xml"):
        assert resolve(Options(hosts=(report,))).report == Path(report)


@pytest.mark.parametrize(
    "options",
    [
        Options(hosts=("cib.xml", "alpha")),
        Options(hosts=("cib.xml", "./other")),
        Options(hosts=("cib.xml",), cluster="prod"),
    ],
)
def test_a_report_comes_alone(options):
    with pytest.raises(click.UsageError, match="report"):
        resolve(options)
