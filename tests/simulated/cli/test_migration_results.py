"""A migrations.json that cannot be used does not prevent a migration."""

from backends.clusters.simulated import SimulatedBackend


def test_migrate_reports_a_later_file_and_does_not_overwrite_it(vmferry, home):
    file = home / ".local/state/vmferry/acts/migrations.json"
    file.parent.mkdir(parents=True)
    file.write_text('{"format": 2}')
    backend = SimulatedBackend(3, 2, 1, 100.0, "calm")
    ended = vmferry("migrate", "web1", "bravo", "--yes", on=backend)
    assert (ended.code, file.read_text()) == (0, '{"format": 2}')
    assert str(file) in ended.out + ended.err
