//! Continuous backup.

section! {
    BACKUP "Backup"
        "Give every member the same settings. [Backup and restore](backup.md) has examples. A \
         [duration](commands.md#durations) needs a unit, as in `30s`, `1.5h` or `7d`. Apache \
         ZooKeeper does not have these settings.";

    "oxkeeper.backup.url" Process Word "" "" Used
        "Turns continuous backup on, and names its place: an absolute path, `file:///path`, \
         `s3://bucket/prefix`, `gs://bucket/prefix` or `az://container/prefix`. All members of an \
         ensemble must reach the same place, so a folder must be on a shared file system.";
    "oxkeeper.backup.endpoint" Process Word "" "" Used
        "Sets the address of the object store, such as `https://HOST:PORT`, for a store that is \
         compatible with S3, GCS or Azure. With `http://`, requests are not encrypted.";
    "oxkeeper.backup.region" Process Word "" "" Used
        "Sets the region of the S3 bucket. By default it is `AWS_REGION`, or else `us-east-1`.";
    "oxkeeper.backup.credentialsFile" Process Path "" "" Used
        "Names a file with the credentials for the object store: `NAME=value` lines with the usual \
         variable names such as `AWS_ACCESS_KEY_ID`, an AWS shared credentials file, or a GCS \
         service account key in JSON. The file is read again after a failed request. Without it, \
         the server uses the usual environment variables.";
    "oxkeeper.backup.instanceCredentials" Process Switch "false" "" Used
        "If true, a server without other credentials asks the instance metadata service of its \
         cloud for them. If false, it never contacts that service, and missing credentials are an \
         error.";
    "oxkeeper.backup.caFile" Process Path "" "" Used
        "Names a PEM file with certificate authorities that are trusted for the object store, in \
         addition to those of the system.";
    "oxkeeper.backup.conditionalPut" Process Switch "true" "" Used
        "If true, the manifest is written with a conditional put, so that two writers cannot \
         overwrite each other's changes. Set it to false only for a store that rejects such \
         requests.";
    "oxkeeper.backup.interval" Process Word "5s" "" Used
        "Sets the time between two uploads of committed transactions, from `10ms` to `1h`. If all \
         disks are lost, so are the writes since the last upload.";
    "oxkeeper.backup.snapshotInterval" Process Word "6h" "" Used
        "Sets the time between two uploads of a snapshot. A shorter time makes restores faster and \
         the backup larger. No snapshot is uploaded while nothing is written.";
    "oxkeeper.backup.retention" Process Word "7d" "" Used
        "Sets how far back a restore must be possible. Older snapshots and transactions of this \
         ensemble's timeline are deleted, except for the newest chain and the newest verified one. \
         With 0, nothing is deleted.";
    "oxkeeper.backup.verifyInterval" Process Word "6h" "" Used
        "Sets the time between two verifications, in which the uploading member downloads the \
         newest snapshot and its transactions and checks them. With 0, the server does not verify. \
         An encrypted backup is verified only if `oxkeeper.backup.ageIdentityFile` is set.";
    "oxkeeper.backup.maxPendingSize" Process Word "2GiB" "" Used
        "Limits the size of the transaction logs that a purge keeps only because they are not \
         uploaded yet. Above it they are purged, and the backup restarts with a snapshot after a \
         gap. The units are `B`, `KiB`, `MiB`, `GiB` and `TiB`, or `kB`, `MB`, `GB` and `TB`.";
    "oxkeeper.backup.ageRecipients" Process List "" "" Used
        "Encrypts snapshots and transactions with age to these public keys (`age1...`), separated \
         by commas. They are either all X25519 keys or all post-quantum keys. The \
         private key of any one of them can restore the backup.";
    "oxkeeper.backup.ageIdentityFile" Process Path "" "" Used
        "Names a file with age private keys, as `age-keygen` writes it, with which the server \
         decrypts the backup to verify it. Without `oxkeeper.backup.ageRecipients`, the backup is \
         encrypted to these keys.";
}
