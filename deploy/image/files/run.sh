#!/bin/sh
# The command of Bitnami's image.
exec oxkeeper start
