#!/bin/sh
# Regenerates these files with OpenSSL 3 and keytool. All passwords are "secret". The keys are for tests only.
set -eu
cd "$(dirname "$0")"
rm -f ./*.pem ./*.key ./*.p12 ./*.jks ./*.jceks ./*.der names.txt
days=36500
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ca.key -out ca.pem -subj "/CN=Test CA" -days $days \
	-addext basicConstraints=critical,CA:TRUE -addext keyUsage=keyCertSign
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout other.key -out other.pem -subj "/CN=Stranger" -days $days

# An intermediate, and a server's certificate for broker.example and localhost signed by it.
signed() { # NAME SUBJECT CA EXTENSIONS: from NAME.key
	openssl req -new -key "$1.key" -subj "$2" -out "$1.csr.pem"
	printf '%s\n' "$4" >ext
	openssl x509 -req -in "$1.csr.pem" -CA "$3.pem" -CAkey "$3.key" -CAcreateserial -days $days -extfile ext -out "$1.pem"
	rm -f ext "$3.srl"
}
openssl ecparam -name prime256v1 -genkey -noout -out middle.key
signed middle "/CN=Middle" ca "basicConstraints=critical,CA:TRUE
keyUsage=keyCertSign"
openssl genrsa -traditional -out rsa.key 2048
signed rsa "/C=XX/O=Example/CN=broker.example" middle "subjectAltName=DNS:broker.example,DNS:localhost,IP:127.0.0.1
extendedKeyUsage=serverAuth"

# The same key in each format.
openssl pkcs8 -topk8 -nocrypt -in rsa.key -out pkcs8.key
openssl pkcs8 -topk8 -in rsa.key -passout pass:secret -out encrypted.key
openssl pkcs8 -topk8 -v2 aes-128-cbc -v2prf hmacWithSHA512 -in rsa.key -passout pass:secret -out encrypted-sha512.key
openssl pkcs8 -topk8 -scrypt -in rsa.key -passout pass:secret -out scrypt.key
openssl pkcs8 -topk8 -v2 des3 -in rsa.key -passout pass:secret -out des3.key
openssl rsa -traditional -aes128 -in rsa.key -passout pass:secret -out old.key
openssl rsa -in rsa.key -pubout -out public.key
openssl rsa -in rsa.key -outform DER -out key.der
openssl x509 -in rsa.pem -outform DER -out cert.der

cat middle.pem ca.pem >chain.pem
openssl pkcs12 -export -inkey rsa.key -in rsa.pem -certfile chain.pem -passout pass:secret -out openssl.p12
openssl pkcs12 -export -legacy -inkey rsa.key -in rsa.pem -certfile chain.pem -passout pass:secret -out legacy.p12
openssl pkcs12 -in openssl.p12 -passin pass:secret -nodes -out bag.pem # with "Bag Attributes" between the blocks
openssl pkcs12 -export -nokeys -in ca.pem -passout pass:secret -out certs-only.p12

# A PKCS#12 store from keytool, with the common extension .jks.
keytool -importkeystore -srckeystore openssl.p12 -srcstorepass secret -destkeystore keytool.jks -deststorepass secret
keytool -importkeystore -srckeystore openssl.p12 -srcstorepass secret -destkeystore real.jks -deststoretype JKS -deststorepass secret
keytool -importkeystore -srckeystore openssl.p12 -srcstorepass secret -destkeystore real.jceks -deststoretype JCEKS -deststorepass secret
cp keytool.jks two-keys.p12
keytool -genkeypair -alias second -keyalg EC -dname CN=second -keystore two-keys.p12 -storepass secret
keytool -importcert -noprompt -alias ca -file ca.pem -keystore truststore.jks -storepass secret

java -Dstdout.encoding=UTF-8 -Dfile.encoding=UTF-8 -Dsun.stdout.encoding=UTF-8 Names.java >names.txt # as Java writes the names of certificates
