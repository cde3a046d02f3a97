#!/bin/sh
# Regenerates the stores and keys with keytool and OpenSSL, by the steps of Kafka's manual. All are for tests only.
set -eu
cd "$(dirname "$0")"
rm -f ./*.pem ./*.key ./*.p12 ./*.jks
ec='-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
sign() { openssl x509 -req -CA ca.pem -CAkey ca.key -days 36500; }

openssl req -x509 $ec -subj /CN=ca -days 36500 -keyout ca.key -out ca.pem
openssl req $ec -subj /CN=localhost -keyout server.key | sign >server.pem # no subjectAltName

keytool -genkeypair -keystore keystore.jks -storetype JKS -storepass store-secret -keypass key-secret -alias Alice -keyalg EC -dname CN=alice
keytool -certreq -keystore keystore.jks -storepass store-secret -keypass key-secret -alias Alice | sign >alice.pem
keytool -importcert -noprompt -keystore keystore.jks -storepass store-secret -alias CARoot -file ca.pem
keytool -importcert -noprompt -keystore keystore.jks -storepass store-secret -keypass key-secret -alias Alice -file alice.pem
keytool -importkeystore -srckeystore keystore.jks -srcstorepass store-secret -srcalias Alice -srckeypass key-secret \
	-destkeystore keystore.p12 -deststorepass store-secret -destkeypass store-secret
keytool -importcert -noprompt -keystore keystore.p12 -storepass store-secret -alias CARoot -file ca.pem
keytool -importcert -noprompt -keystore truststore.jks -storetype JKS -storepass store-secret -alias CARoot -file ca.pem
keytool -importcert -noprompt -keystore truststore.p12 -storepass store-secret -alias CARoot -file ca.pem

openssl pkcs12 -in keystore.p12 -passin pass:store-secret -nocerts -nodes | openssl pkey -out alice.key
openssl pkcs8 -topk8 -in alice.key -passout pass:key-secret -out aes.key
openssl pkcs8 -topk8 -in alice.key -passout pass:key-secret -v2 des3 -out des3.key
openssl pkcs8 -topk8 -in alice.key -passout pass:key-secret -v1 PBE-SHA1-3DES -out pbes1.key
openssl ec -in alice.key -passout pass:key-secret -aes256 -out traditional.key
rm ca.key
