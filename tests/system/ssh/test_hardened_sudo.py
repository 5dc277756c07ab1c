"""The real sudo with the settings of hardened sites: an error names its cause, and nothing else."""

import pytest

from backends.model.errors import NotPermitted
from support.ssh.accounts import PASSWORD, open_accounts, pool_of

pytestmark = pytest.mark.root


@pytest.mark.parametrize(
    ("sudoers", "typed", "advice"),
    [
        ("Defaults requiretty\nferry ALL=(root) NOPASSWD: ALL", (), "tty.*!requiretty"),
        ("Defaults lecture=always\nferry ALL=(root) /bin/ls", (PASSWORD,), "allow this user `sh`"),
        ("ferry ALL=(root) ALL", ("",), "password is required.*NOPASSWD"),
    ],
)
async def test_a_refusal_gets_the_advice_for_its_cause(sudoers, typed, advice):
    with open_accounts() as accounts:
        accounts.serve(sudoers=sudoers)
        async with pool_of(accounts, *typed, sudo=True) as pool:
            with pytest.raises(NotPermitted, match=advice) as refusal:
                await pool.host("alpha").run(["id"])
    assert "lecture" not in str(refusal.value)


async def test_an_error_is_english_and_has_no_lecture_banner_or_warning():
    with open_accounts() as accounts:
        accounts.serve(
            "publickey\nBanner /etc/os-release\nSetEnv LC_ALL=xx_XX.UTF-8 LANGUAGE=de",
            sudoers="Defaults lecture=always, use_pty\nferry ALL=(root) ALL",
        )
        async with pool_of(accounts, PASSWORD, sudo=True) as pool:
            script = 'echo "${LC_ALL:-$LC_MESSAGES}" >&2; exit 1'
            answer = await pool.host("alpha").run(["bash", "-c", script])
    assert (answer.exit_status, answer.stderr) == (1, b"C\n")
