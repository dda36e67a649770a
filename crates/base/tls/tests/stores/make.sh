#!/usr/bin/env bash
# Makes the stores that the tests read, with Java's keytool and with openssl. Their password is `secret`; they hold for a hundred years.
set -euo pipefail
cd "$(dirname "$0")"
rm -f ./*.p12 ./*.jks ./*.pem
days=36500
java_store=(-storepass secret -keypass secret -noprompt)

# An authority, and a server that it vouches for.
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ca-key.pem -out ca.pem -days $days -subj "/O=Example/CN=Authority"
openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout server-key.pem -out server.csr -subj "/C=DE/O=Example, Inc./OU=Streams/CN=server"
openssl x509 -req -in server.csr -CA ca.pem -CAkey ca-key.pem -CAcreateserial -days $days -out server-cert.pem \
    -extfile <(printf 'subjectAltName=DNS:localhost,IP:127.0.0.1\nextendedKeyUsage=serverAuth,clientAuth')
cat server-key.pem server-cert.pem ca.pem > server.pem
openssl pkcs8 -topk8 -in server-key.pem -passout pass:secret -out encrypted-key.pem
cat encrypted-key.pem server-cert.pem ca.pem > encrypted.pem

# The same key as openssl and as keytool save it.
openssl pkcs12 -export -in server-cert.pem -inkey server-key.pem -certfile ca.pem -name server -passout pass:secret -out openssl.p12
keytool -importkeystore -srckeystore openssl.p12 -srcstorepass secret -destkeystore keytool.p12 -deststoretype PKCS12 -deststorepass secret -noprompt
keytool -importkeystore -srckeystore openssl.p12 -srcstorepass secret -destkeystore keytool.jks -deststoretype JKS -deststorepass secret -destkeypass other1 -noprompt

# The authority as something to trust.
keytool -importcert -alias ca -file ca.pem -keystore trust.p12 -storetype PKCS12 "${java_store[@]}"
keytool -importcert -alias ca -file ca.pem -keystore trust.jks -storetype JKS "${java_store[@]}"
openssl pkcs12 -export -nokeys -in ca.pem -passout pass:secret -out untrusted.p12

# A certificate that vouches for itself, and says that it may vouch for others.
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout own-key.pem -out own-cert.pem -days $days -subj "/CN=localhost"
cat own-key.pem own-cert.pem > own.pem
rm -f server.csr ca.srl ca-key.pem server-key.pem encrypted-key.pem own-key.pem
