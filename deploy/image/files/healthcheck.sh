#!/bin/sh
# The health check of Bitnami's image, which sends `ruok`.
exec zookeeper-ready "${ZOO_PORT_NUMBER:-2181}"
