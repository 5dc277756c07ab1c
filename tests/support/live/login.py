"""The login with which vmferry reaches a lab."""

from backends.clusters.ssh import Login


def login_to(lab):
    return Login(ssh_config=lab.ssh_config, sudo=lab.is_enterprise)
