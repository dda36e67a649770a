#!/usr/bin/env bash
# Makes certificates of version 1 as tutorials for Kafka do: `openssl x509 -req` signs them and gets no extensions.
# Newer releases of openssl than 3.1 write version 3 all the same. The stores' password is `secret`; valid certificates hold for a hundred years.
set -euo pipefail
cd "$(dirname "$0")"
rm -f ./*.jks ./*.pem
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
days=36500
store=(-storepass secret -noprompt)
ec=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes)

# request NAME SUBJECT: a new key and a request for its certificate
request() {
    openssl req "${ec[@]}" -keyout "$work/$1.key" -out "$work/$1.csr" -subj "$2"
}

# sign NAME AUTHORITY [OPTION…]: a certificate of version 1
sign() {
    local name=$1 authority=$2
    shift 2
    openssl x509 -req -in "$work/$name.csr" -CA "$work/$authority.pem" -CAkey "$work/$authority.key" -CAcreateserial \
        -out "$work/$name.pem" -days $days "$@"
    openssl x509 -in "$work/$name.pem" -noout -text | grep -q 'Version: 1 '
}

# chain FILE NAME…: the first one's key, and the certificates of all
chain() {
    local file=$1
    shift
    cat "$work/$1.key" > "$file"
    for name in "$@"; do cat "$work/$name.pem"; done >> "$file"
}

# The authority of the tutorials, which has version 3, and a server's key store by keytool
openssl req -new -x509 "${ec[@]}" -keyout "$work/ca.key" -out "$work/ca.pem" -days $days -subj '/O=Example/CN=Authority'
keytool -genkeypair -keyalg RSA -alias localhost -dname CN=localhost -validity $days -keystore server.jks "${store[@]}"
keytool -certreq -alias localhost -file "$work/server.csr" -keystore server.jks "${store[@]}"
sign server ca
keytool -importcert -alias CARoot -file "$work/ca.pem" -keystore server.jks "${store[@]}"
keytool -importcert -alias localhost -file "$work/server.pem" -keystore server.jks "${store[@]}"
keytool -importcert -alias CARoot -file "$work/ca.pem" -keystore trust.jks "${store[@]}"

# An authority that has version 1 itself, as in the examples of Apache Kafka's image
request root /CN=Root
openssl x509 -req -in "$work/root.csr" -signkey "$work/root.key" -out "$work/root.pem" -days $days
cp "$work/root.pem" root.pem
request below-root /CN=localhost
sign below-root root
chain below-root.pem below-root root

# The same with a certificate of version 3
openssl x509 -req -in "$work/below-root.csr" -CA "$work/root.pem" -CAkey "$work/root.key" -CAcreateserial -days $days \
    -extfile <(echo subjectAltName=DNS:localhost) -out "$work/version3.pem"
cp "$work/below-root.key" "$work/version3.key"
chain version3.pem version3 root

# Authorities between the trusted one and the server: one of version 3, one that may not sign for servers, one of version 1
cp "$work/ca.pem" ca.pem
for authority in sub:serverAuth,clientAuth mail:emailProtection; do
    name=${authority%%:*}
    request "$name" "/CN=$name"
    openssl x509 -req -in "$work/$name.csr" -CA "$work/ca.pem" -CAkey "$work/ca.key" -CAcreateserial -out "$work/$name.pem" -days $days \
        -extfile <(printf 'basicConstraints=critical,CA:TRUE,pathlen:0\nkeyUsage=critical,keyCertSign\nextendedKeyUsage=%s\n' "${authority#*:}")
done
request old-sub /CN=old-sub
sign old-sub ca
cp "$work/old-sub.pem" old-sub.pem
for authority in sub mail old-sub; do
    request "below-$authority" /CN=localhost
    sign "below-$authority" "$authority"
    chain "below-$authority.pem" "below-$authority" "$authority" ca
done

# An authority for hosts of one domain only, with a server in another one: versions 1 and 3
request limited /CN=limited
openssl x509 -req -in "$work/limited.csr" -CA "$work/ca.pem" -CAkey "$work/ca.key" -CAcreateserial -out "$work/limited.pem" -days $days \
    -extfile <(printf 'basicConstraints=critical,CA:TRUE\nnameConstraints=critical,permitted;DNS:example.com\n')
request below-limited /CN=localhost
sign below-limited limited
chain below-limited.pem below-limited limited
openssl x509 -req -in "$work/below-limited.csr" -CA "$work/limited.pem" -CAkey "$work/limited.key" -CAcreateserial -days $days \
    -extfile <(echo basicConstraints=CA:FALSE) -out "$work/version3-limited.pem"
cp "$work/below-limited.key" "$work/version3-limited.key"
chain version3-limited.pem version3-limited limited

# Certificates that must be refused: expired, signed by another authority of the same name, signed with MD5
for name in expired stranger md5; do request $name /CN=localhost; done
sign expired ca -days 0
openssl req -new -x509 "${ec[@]}" -keyout "$work/other.key" -out "$work/other.pem" -days $days -subj '/O=Example/CN=Authority'
sign stranger other
openssl req -new -x509 -newkey rsa:2048 -nodes -keyout "$work/rsa-ca.key" -out "$work/rsa-ca.pem" -days $days -subj /CN=RSA
cp "$work/rsa-ca.pem" rsa-ca.pem
sign md5 rsa-ca -md5
for name in expired md5 stranger; do chain $name.pem $name; done
