#!/bin/sh
# Stands in for the entry points of other images. The command that starts the server writes the configuration itself.
exec "$@"
