"""Other projects' tests of TLS and SASL."""
