"""If ssh gets in, so do a command and the board: OpenSSH's server, PAM, sudo and a terminal."""

import subprocess
from contextlib import contextmanager

import pytest

from lab.system import call, wait
from support.ssh.accounts import CODES, NODES, PAM_CODE, PASSWORD, open_accounts
from support.terminal import Terminal
from support.waiting import PATIENCE_S

pytestmark = pytest.mark.root


@pytest.fixture
def accounts():
    with open_accounts() as accounts:
        yield accounts


@pytest.fixture(params=["status", "board"])
def log_in(request, accounts):
    """Yields the terminal. Afterwards the cluster must be shown, and no secret anywhere."""

    @contextmanager
    def start(*options):
        words = ["status"] * (request.param == "status")
        with Terminal(
            accounts.vmferry(*words, *options, "alpha"), accounts.environment
        ) as terminal:
            yield terminal

            def all_logged_in():
                terminal.quiet(0.01)
                return accounts.count("Accepted") >= len(NODES)

            wait(all_logged_in, PATIENCE_S, "all nodes have accepted the login")
            terminal.until(shows_cluster, "the cluster")
            terminal.type("q")
            assert terminal.end() == 0
            assert terminal.echoes
        assert accounts.count("Accepted") == len(NODES)
        files = [path for path in accounts.home.rglob("*") if path.is_file()]
        for text in (terminal.written, *(path.read_text(errors="replace") for path in files)):
            assert not any(secret in text for secret in (PASSWORD[:6], *CODES))

    return start


def shows_cluster(screen):
    """The name of a VM alone is no proof: while connecting, the board shows its last command."""
    is_covered = "Log in to" in screen or "connecting to" in screen
    return "vm1" in screen and "quorum" in screen and not is_covered


def answer(terminal, question, text):
    terminal.until_sees(question)
    terminal.type(f"{text}\r")


def answer_each_node(terminal, pattern, answers):
    waiting = {pattern.format(node) for node in NODES}
    for text in answers[: len(NODES)]:
        terminal.until(lambda screen: any(each in screen for each in waiting), f"one of {waiting}")
        waiting.difference_update({each for each in waiting if each in terminal.text})
        terminal.type(f"{text}\r")


@pytest.mark.parametrize("method", ["password", "keyboard-interactive"])
def test_one_password_serves_all_nodes(accounts, log_in, method):
    accounts.serve(method)
    with log_in() as terminal:
        answer(terminal, "Password:", "mistyped")
        answer(terminal, "That was refused", PASSWORD)


def test_a_key_and_a_code_for_each_node(accounts, log_in):
    accounts.serve("publickey,keyboard-interactive", PAM_CODE)
    with log_in() as terminal:
        answer_each_node(terminal, "ferry@{}", CODES)
    assert not accounts.count("failure")


def test_the_passphrase_of_a_key(accounts, log_in):
    call("ssh-keygen", "-q", "-p", "-a", "1", "-N", PASSWORD, "-f", accounts.key)
    accounts.serve()
    with log_in() as terminal:
        answer(terminal, "Passphrase of", "mistyped")
        answer(terminal, "That was refused", PASSWORD)


def test_the_password_for_sudo(accounts, log_in):
    accounts.serve()
    (accounts.home / "bin/cib-before.xml").chmod(0o600)
    with log_in("--sudo") as terminal:
        answer(terminal, "Password for sudo:", "mistyped")
        answer(terminal, "That was refused", PASSWORD)
    assert accounts.count("incorrect", "sudo.log") == accounts.count("1 incorrect", "sudo.log") == 1


@pytest.mark.parametrize("checking", ["ask", "accept-new"])
def test_a_new_host_key_is_added_so_that_ssh_knows_it(accounts, log_in, checking):
    accounts.serve()
    accounts.known_hosts.write_text("# without an end of line")
    accounts.configure(f"StrictHostKeyChecking {checking}", "HashKnownHosts yes")
    with log_in() as terminal:
        if checking == "ask":
            terminal.until_sees(call("ssh-keygen", "-lf", accounts.home / "host.pub").split()[1])
            answer_each_node(terminal, "host key of {} ", ["yes"] * len(NODES))
    assert "bravo" not in accounts.known_hosts.read_text()
    call("ssh", "-F", accounts.config, "-o", "StrictHostKeyChecking=yes", "bravo", "true")


def test_a_control_master_is_used_and_stays_open(accounts, log_in):
    accounts.serve("password")
    accounts.configure(f"ControlPath {accounts.home}/master-%n")
    with Terminal(["ssh", "-F", accounts.config, "-MN", "alpha"], accounts.environment) as master:
        answer(master, "password:", PASSWORD)
        wait((accounts.home / "master-alpha").exists, PATIENCE_S, "the master listens")
        with log_in() as terminal:
            answer(terminal, "Password:", PASSWORD)
        assert "ferry@alpha" not in terminal.written
        assert master.process.poll() is None


@pytest.mark.parametrize("checking", ["ask", "accept-new", "no"])
def test_a_changed_host_key_is_refused_without_a_question(accounts, checking):
    accounts.serve("password")
    accounts.trust(accounts.home / "id.pub")
    accounts.configure(f"StrictHostKeyChecking {checking}")
    with Terminal(accounts.vmferry("status", "alpha"), accounts.environment) as terminal:
        assert terminal.end() == 3
    assert "differs from the known one" in terminal.written


def test_ctrl_c_at_a_prompt_restores_the_terminal(accounts):
    accounts.serve("password")
    with Terminal(accounts.vmferry("status", "alpha"), accounts.environment) as terminal:
        terminal.until_sees("Password:")
        terminal.type("half\x03")
        assert (terminal.end(), terminal.echoes) == (130, True)
    assert not accounts.count("Failed password")


@pytest.mark.parametrize(
    ("methods", "reason"),
    [
        ("password", "takes no key, and wants password"),
        ("keyboard-interactive", "takes no key, and wants keyboard-interactive"),
        ("publickey,keyboard-interactive", "accepted the key, and wants keyboard-interactive"),
    ],
)
def test_without_a_terminal_the_methods_are_named(accounts, methods, reason):
    accounts.serve(methods)
    command = accounts.vmferry("status", "alpha")
    ended = subprocess.run(
        command, env=accounts.environment, input="", capture_output=True, text=True
    )
    assert ended.returncode == 3
    assert reason in ended.stderr and "authorized_keys" not in ended.stderr
