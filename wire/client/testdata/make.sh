#!/bin/sh
# Regenerates the stores and keys with keytool and OpenSSL, by the steps of Kafka's manual. All are for tests only.
set -eu
cd "$(dirname "$0")"
rm -f ./*.pem ./*.key ./*.p12 ./*.jks ./*.jceks cacerts
export LC_ALL=C.UTF-8
ec='-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
sign() { openssl x509 -req -CA ca.pem -CAkey ca.key -days 36500 "$@"; }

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

echo subjectAltName=IP:192.0.2.1 >extensions
openssl req -new -key server.key -subj /CN=localhost | sign -extfile extensions >addressed.pem
openssl req -x509 -key ca.key -subj /CN=ca -days 36500 -set_serial -5 -out negative.pem
# Go has no Brainpool curves, so it cannot parse this root.
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:brainpoolP256r1 -nodes -subj /CN=odd -days 36500 -keyout odd.key -out odd.pem
cat odd.pem ca.pem >bundle.pem
cat aes.key alice.pem ca.pem >all.pem
openssl x509 -in ca.pem -addtrust serverAuth -out trusted.pem
openssl x509 -in ca.pem -addreject serverAuth -out rejected.pem

trust() { keytool -importcert -noprompt -storepass store-secret -alias "$1" -file "$@"; }
none='-J-Dkeystore.pkcs12.certProtectionAlgorithm=NONE'
trust ca.pem -keystore cacerts $none -J-Dkeystore.pkcs12.macAlgorithm=NONE
trust ca.pem -keystore unencrypted.p12 $none
trust ca.pem -keystore java8.p12 -J-Dkeystore.pkcs12.legacy
trust ca.pem -keystore truststore.jceks -storetype JCEKS
cp truststore.jks odd.jks && trust odd.pem -keystore odd.jks
cp keystore.p12 crowded.p12
keytool -genseckey -keystore crowded.p12 -storepass store-secret -alias secret -keyalg AES -keysize 128
keytool -genkeypair -keystore crowded.p12 -storepass store-secret -alias another -keyalg EC -dname CN=another
keytool -importkeystore -srckeystore keystore.p12 -srcstorepass store-secret -destkeystore cyrillic.jks -deststoretype JKS \
	-deststorepass ключ-secret -srcalias Alice -destkeypass ключ-secret

store() { openssl pkcs12 -export -in alice.pem -inkey alice.key -passout pass:store-secret -out "$@"; }
store sha384.p12 -macalg sha384
store no-mac.p12 -nomac
store rc2.p12 -legacy
store des3.p12 -keypbe des-ede3-cbc -certpbe des-ede3-cbc -macalg sha224
store plain-key.p12 -keypbe NONE -certpbe NONE
store empty.p12 -passout pass:
store cyrillic.p12 -passout pass:ключ-secret
rm ca.key odd.key odd.pem extensions
