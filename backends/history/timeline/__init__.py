"""Events, made from the differences between recorded inputs."""
