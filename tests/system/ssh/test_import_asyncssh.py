"""asyncssh is imported without a compiler, and can do the same as after a plain import."""

import os
import subprocess
import sys

OURS = "from backends.clusters.ssh.import_asyncssh import import_asyncssh; import_asyncssh()"
ALGORITHMS = "from asyncssh import kex, mac; print(kex.get_kex_algs(), mac.get_mac_algs())"


def python(code, **environment):
    variables = {"PATH": os.environ["PATH"], **environment}
    argv = [sys.executable, "-c", code]
    return subprocess.run(argv, env=variables, check=True, capture_output=True, text=True).stdout


def test_no_compiler_runs_unless_libraries_may_be_elsewhere(tmp_path):
    ran, gcc = tmp_path / "ran", tmp_path / "gcc"
    gcc.write_text(f"#!/bin/sh\n: > {ran}\n")
    gcc.chmod(0o755)
    path = f"{tmp_path}:{os.environ['PATH']}"

    python(OURS, PATH=path)
    assert not ran.exists()

    python(OURS, PATH=path, LD_LIBRARY_PATH=str(tmp_path))
    assert ran.exists()


def test_the_algorithms_of_installed_libraries_are_all_there():
    assert python(f"{OURS}; {ALGORITHMS}") == python(ALGORITHMS)


def test_certificates_are_not_imported_without_the_library_that_asyncssh_needs_for_them():
    loaded = "print('cryptography.x509' in sys.modules)"
    assert python(f"import sys; sys.modules['OpenSSL'] = None; {OURS}; {loaded}") == "False\n"
