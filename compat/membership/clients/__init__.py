"""Other projects' tests of reconfiguration and read-only mode."""
