"""`oxkeeper start --set=KEY=VALUE`."""

import pytest

from compat.support.commands import oxkeeper


def test_the_last_value_of_each_key_reaches_zoo_cfg():
    flags = ["--set=skipACL=no", "--set=skipACL=yes", r"--set=X509AuthenticationProvider.superUser=CN=a\,b"]
    lines = oxkeeper("start", "--print-config", *flags).ok().text.splitlines()
    assert lines[-2:] == [r"X509AuthenticationProvider.superUser=CN=a\\,b", "skipACL=yes"]


@pytest.mark.parametrize(
    "setting, message",
    [
        ("tickTime=1", "Use --tick_time "),
        ("server.4=zk-3:2888:3888", "Use --servers "),
        ("dynamicConfigFile=/members", "Use --reconfig "),
        ("sslQuorum=false", "Use --tls "),
        ("ssl.quorum.keyStore.location=/keys", "Use --tls_dir "),
        ("skipACL", "needs a zoo.cfg key and a value"),
        ("=yes", "needs a zoo.cfg key and a value"),
        ("tickTime =1", "needs a zoo.cfg key and a value"),
        ("snapCount=5\ntickTime=1", "control character"),
    ],
)
def test_malformed_settings_and_those_of_other_flags_are_refused(setting, message):
    result = oxkeeper("start", "--print-config", f"--set={setting}")
    assert result.code == 1 and message in result.errors
