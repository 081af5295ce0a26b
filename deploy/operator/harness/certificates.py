"""Issues the certificates of a test run from one authority."""

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta

import trustme

from deploy.harness.namespace import Namespace

CA = trustme.CA()


def issue(names: Sequence[str], days_left: int = 80) -> dict[str, str]:
    """The keys of a Secret, as cert-manager writes them, with a certificate for 90 days."""
    end = datetime.now(UTC) + timedelta(days=days_left)
    issued = CA.issue_cert(*names, not_before=end - timedelta(days=90), not_after=end)
    files = {"ca.crt": CA.cert_pem, "tls.crt": issued.cert_chain_pems[0], "tls.key": issued.private_key_pem}
    return {key: pem.bytes().decode() for key, pem in files.items()}


def host_names(namespace: Namespace) -> list[str]:
    """Only the names that the manual requires, and the one that the journal uses."""
    return [f"*.zk-hs.{namespace.name}.svc.cluster.local", f"zk-cs.{namespace.name}.svc", "zk-cs"]
