"""The operator needs reconfiguration, and gets it without turning ACLs off."""

import pytest


@pytest.mark.spec(replicas=1)
def test_acls_are_enforced_by_default(namespace, cluster, journal):
    def anonymous(*command, check=True):
        return namespace.exec(journal.pod, "oxkeeper", "shell", "--connect=zk-cs:2181", *command, check=check)

    anonymous("create", "/read-only", "first", "world:anyone:r")
    assert "permission" in anonymous("set", "/read-only", "second", check=False).stderr
    assert anonymous("get", "/read-only").stdout.strip() == "first"
