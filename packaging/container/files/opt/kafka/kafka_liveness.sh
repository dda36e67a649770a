#!/bin/bash
# The liveness probe of a pod of Strimzi's operator.
exec wget -q -Y off -O /dev/null http://127.0.0.1:8080/live
