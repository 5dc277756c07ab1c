"""The guide for TPM and UEFI edits each form of a config file. The lab has only one of them."""

import subprocess
from xml.etree import ElementTree

import pytest

from support.guides import find_block, read_guide

STAND_INS = """
ssh() { (eval "$3"); }
virsh() { echo other; }
crm_resource() { echo wiki.xml; }
cp() { :; }
"""


@pytest.mark.parametrize(
    ("nvram", "attributes", "backend"),
    [
        ("", {}, "type='emulator' version='2.0'"),
        ("<nvram>/old</nvram>", {}, 'version="2.0" type="emulator"'),
        ("<nvram template='/t'/>", {"template": "/t"}, "type='emulator' persistent_state='no'"),
        ("<nvram format='qcow2'>/old</nvram>", {"format": "qcow2"}, "type='emulator'"),
    ],
)
def test_the_file_gets_shared_variables_and_a_persistent_tpm(tmp_path, nvram, attributes, backend):
    config, guide = tmp_path / "wiki.xml", read_guide("tpm-and-uefi")
    config.write_text(f"<domain><os>\n{nvram}\n</os>\n<tpm><backend {backend}/></tpm></domain>")
    blocks = "".join(find_block(guide, words) for words in ("NODES=", "UUID=", "VARS="))
    subprocess.run(["sh", "-ec", STAND_INS + blocks], cwd=tmp_path, check=True)

    domain = ElementTree.parse(config)
    [variables] = domain.findall("os/nvram")
    assert (variables.text, variables.attrib) == ("/srv/vm/wiki_VARS.fd", attributes)
    assert domain.find("tpm/backend").get("persistent_state") == "yes"
