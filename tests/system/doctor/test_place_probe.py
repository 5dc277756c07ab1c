"""The probe of the guests' paths, with the real stat and findmnt."""

import json
import os
import subprocess

from backends.doctor.checks.storage import paths


def ask(tools, *asked):
    env = {"LC_ALL": "C", "PATH": f"{tools}:{os.environ['PATH']}"}
    script = paths.probe("places", [str(each) for each in asked]).script
    return paths.parse(subprocess.check_output(["sh", "-c", script], env=env, text=True))


def install(tools, name, script):
    (tools / name).write_text(f"#!/bin/sh\n{script}")
    (tools / name).chmod(0o755)


def test_files_of_one_directory_share_a_question_but_links_do_not(tmp_path):
    files = [tmp_path / name for name in ("a", "b", "c")]
    for each in files:
        each.touch()
    (tmp_path / "link").symlink_to("/proc/version")
    install(tmp_path, "findmnt", f'echo >>{tmp_path}/asked; exec /usr/bin/findmnt "$@"')
    places = ask(tmp_path, *files, tmp_path / "link", tmp_path / "missing")
    assert len({places[str(each)].mount for each in files}) == 1
    assert len({places[str(each)].identity for each in files}) == 3
    assert places[f"{tmp_path}/link"].mount.fstype == "proc"
    assert not places[f"{tmp_path}/missing"].exists
    assert (tmp_path / "asked").read_text().count("\n") == 3


def test_a_file_is_not_on_the_device_of_a_mount_that_is_hidden(tmp_path):
    local = {"source": "/dev/mapper/n1-images", "fstype": "xfs", "target": str(tmp_path)}
    share = {"source": "nas:/vm", "fstype": "nfs4", "target": str(tmp_path)}
    devices = json.dumps({"blockdevices": [{"name": local["source"], "type": "lvm"}]})
    install(tmp_path, "lsblk", f"echo '{devices}'")
    (image := tmp_path / "web.img").touch()
    for mounts, groups in (([local], ("n1",)), ([local, share], ())):
        install(tmp_path, "findmnt", f"echo '{json.dumps({'filesystems': mounts})}'")
        assert ask(tmp_path, image)[str(image)].volume_groups == groups
