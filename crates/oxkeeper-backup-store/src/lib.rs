//! Folders and cloud object stores for backups, encryption, and the threads that upload.
