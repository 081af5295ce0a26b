"""The browser tests, the staged ensemble and the benchmark of `oxkeeper console`."""
