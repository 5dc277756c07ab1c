"""The logins that are tried for a node."""

from backends.clusters.ssh.guesses import Candidate, list_candidates
from backends.clusters.ssh.login import Address, Login
from backends.clusters.ssh.route import route


def test_a_configuration_that_refuses_unknown_names_still_serves_the_nodes(tmp_path):
    config = tmp_path / "config"
    # Without CanonicalDomains, ssh refuses such a name and asks no resolver.
    config.write_text(
        "CanonicalizeHostname yes\nCanonicalizeFallbackLocal no\n"
        "Host alpha.site.example\n  User admin\n"
    )
    login, bravo = Login(ssh_config=config), Address("bravo.site.example")
    first = route(login, Address("alpha.site.example"))
    assert list_candidates(login, bravo, first, keys_only=True) == [Candidate(route(login, bravo))]
