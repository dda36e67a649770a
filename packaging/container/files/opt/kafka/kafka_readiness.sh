#!/bin/bash
# The readiness probe of a pod of Strimzi's operator, which waits for in-sync replicas itself.
if grep -qx 'process.roles=controller' /tmp/strimzi.properties; then
    # The operator restarts controllers one by one even if they have no quorum.
    exec nc -z 127.0.0.1 9090
fi
exec wget -q -Y off -O /dev/null http://127.0.0.1:8080/v1/ready
