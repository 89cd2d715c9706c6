#!/usr/bin/env bash
# Makes the keys and certificates of real_world/certificates.rs. They protect nothing. Needs OpenSSL 3.0 and keytool.
set -euo pipefail
cd "$(dirname "$(readlink -f "$0")")"
rm -f ./*.pem ./*.p12
leaf=$'basicConstraints=CA:FALSE\nsubjectAltName=IP:127.0.0.1' authority=basicConstraints=critical,CA:TRUE

# NAME ISSUER SUBJECT EXTENSIONS [OPTIONS]: writes NAME.pem, with its key and its certificate.
issue() {
  local file=$1.pem signer=(-CA "$2.pem") request
  [ "$1" != "$2" ] || signer=(-key "$file")
  openssl genpkey -algorithm EC -pkeyopt "ec_paramgen_curve:${CURVE:-P-256}" -out "$file"
  request=$(openssl req -new -utf8 -multivalue-rdn -key "$file" -subj "$3")
  echo "$4" >extensions
  openssl x509 -req -days 36500 "${signer[@]}" ${4:+-extfile extensions} "${@:5}" <<<"$request" >>"$file"
  rm extensions
}

issue root root /CN=root "$authority"
issue node root /CN=node "$leaf"
issue ann root /CN=ann "$leaf"
issue own own /CN=own "$leaf"
issue forged own /CN=admin "$leaf"
issue middle root /CN=middle "$authority"$'\nkeyUsage=keyCertSign'
issue unfit root /CN=unfit "$authority"$'\nkeyUsage=digitalSignature'
for issuer in middle unfit; do
  issue "below-$issuer" "$issuer" /CN=bob "$leaf"
  openssl x509 -in "$issuer.pem" >>"below-$issuer.pem"
done
issue no-signature root /CN=cy "$leaf"$'\nkeyUsage=keyAgreement'
issue long-serial root /CN=long "$leaf" -set_serial 0x01020304050607080910111213141516171819202122
issue version-1 root /CN=old ''
issue sha-512 root /CN=sha "$leaf" -sha512
CURVE=P-521 issue p-521 root /CN=curve "$leaf"
issue device root /serialNumber=1234/CN=device "$leaf"
issue signs root '/DC=org/emailAddress=a@b/OU=a=b#c+O=x,y/CN=  zoë ' "$leaf"
openssl pkcs12 -export -in node.pem -certfile root.pem -passout pass:hunter2 -out chain.p12
keytool -genkeypair -keyalg EC -groupname secp256r1 -dname CN=keytool -validity 36500 -keystore keytool.p12 -storepass hunter2
