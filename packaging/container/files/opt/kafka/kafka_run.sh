#!/bin/bash
# The command of a pod of Strimzi's operator, which puts the node's configuration into custom-config.
set -eu
given=/opt/kafka/custom-config
file=/tmp/strimzi.properties

# The last value of a key in a file.
value() {
    sed -n "s/^$1=//p" "$2" | tail -n 1
}

# The settings by which the node's probes stand in for Strimzi's agent.
agent() {
    local namespace keys authority prefix=listener.name.probes.ssl
    namespace=$(value namespace $given/agent.config)
    keys=$(value sslKeyStoreSecretName $given/agent.config)
    authority=$(value sslTrustStoreSecretName $given/agent.config)
    echo "ottla.probes.listener=127.0.0.1:8080,${keys:+https://}0.0.0.0:8443"
    if [ -n "$keys" ]; then
        echo "$prefix.keystore.type=PEM"
        echo "$prefix.keystore.certificate.chain=\${strimzisecrets:$namespace/$keys:$keys.crt}"
        echo "$prefix.keystore.key=\${strimzisecrets:$namespace/$keys:$keys.key}"
    fi
    if [ -n "$authority" ]; then
        echo "$prefix.truststore.type=PEM"
        echo "$prefix.truststore.certificates=\${strimzisecrets:$namespace/$authority:*.crt}"
        echo "$prefix.client.auth=required"
    fi
}

if [ ! -e $given/agent.config ]; then
    echo "$given/agent.config is missing: this image needs a release of Strimzi that writes it" >&2
    exit 1
fi
{
    cat $given/server.config
    echo
    agent
    # Both kinds of Strimzi's metrics are scraped at this port.
    if [ "${KAFKA_JMX_EXPORTER_ENABLED:-}" = true ] || grep -q '^prometheus.metrics.reporter.listener=' $given/server.config; then
        echo ottla.metrics.listener=0.0.0.0:9404
    fi
} > $file
if grep -q '^cruise.control.' $file; then
    echo "Cruise Control gets no metrics from this node, so KafkaRebalance does not work. Use 'ottla balance' and 'ottla drain'."
fi

# With "=", since an id may begin with a dash.
ottla storage format --ignore-formatted --config $file \
    --cluster-id="$(cat $given/cluster.id)" --release-version="$(cat $given/metadata.version)"

# If the metadata have been assigned to another volume, the node copies them from the quorum, and refuses to start beside the old ones.
wanted=$(value metadata.log.dir $file)
for log in /var/lib/kafka/data*/kafka-log"$(value node.id $file)"/__cluster_metadata-0; do
    if [ -n "$wanted" ] && [ -d "$log" ] && [ "$log" != "$wanted/__cluster_metadata-0" ]; then
        if [[ $(value process.roles $file) == *controller* && $(value controller.quorum.voters $file) != *,* ]]; then
            echo "$log is the only copy of the cluster's metadata: move it to $wanted, or assign the metadata to its volume again" >&2
            exit 1
        fi
        echo "Removing $log, since metadata.log.dir is now $wanted."
        rm -r "$log"
    fi
done

exec ottla server $file
