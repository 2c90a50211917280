# Creates certificates with OpenSSL 3. KEY selects the type of the next key, and MORE has options for the next signature.

# key NAME
key() {
    case ${KEY:=prime256v1} in
        rsa:*) openssl genpkey -algorithm rsa -pkeyopt "rsa_keygen_bits:${KEY#rsa:}" $KEY_OPTIONS ;;
        ed* | rsa-pss) openssl genpkey -algorithm "$KEY" ;;
        *) openssl ecparam -genkey -name "$KEY" $KEY_OPTIONS ;;
    esac > "$1.key"
}

# certify NAME SIGNING_OPTIONS [EXTENSION...]. Without an extension, OpenSSL before 3.2 writes X.509 v1.
certify() {
    name=$1 signing=$2
    shift 2
    printf '%s\n' "$@" > extensions
    printf '[req]\ndistinguished_name=name\nstring_mask=%s\n[name]\n' "${MASK:-utf8only}" > request.cnf
    openssl req -new -config request.cnf -utf8 -key "$name.key" -subj "${SUBJECT:-/CN=first/CN=$name}" -out request
    openssl x509 -req -in request $signing ${1:+-extfile extensions} $MORE -out "$name.crt"
}

# root NAME [EXTENSION...] writes a new key and a certificate that it has signed itself.
root() {
    name=$1
    shift
    key "$name"
    certify "$name" "-signkey $name.key" "$@"
}

# sign NAME ISSUER [EXTENSION...] writes a new key, and its chain up to the root.
sign() {
    name=$1 issuer=$2
    shift 2
    key "$name"
    certify "$name" "-CA $issuer.crt -CAkey $issuer.key" "$@"
    cat "$issuer.crt" >> "$name.crt"
}

# constrained CONSTRAINTS NAMES writes a CA with name constraints, and n1 with alternative names.
constrained() {
    root ca "$CA" "nameConstraints=critical,$1"
    sign n1 ca "subjectAltName=$2"
}

# secret BYTES START writes n1.key for P-256, with a secret number of this size that begins with these hexadecimal digits.
secret() {
    digits=$(printf '%s%0*d' "$2" $((2 * $1 - ${#2})) 7)
    printf 'asn1=SEQUENCE:key\n[key]\na=INT:1\nb=FORMAT:HEX,OCT:%s\nc=EXP:0,OID:prime256v1\n' "$digits" > key.cnf
    openssl asn1parse -genconf key.cnf -noout -out key.der
    printf -- '-----%s EC PRIVATE KEY-----\n%s\n' BEGIN "$(openssl base64 -in key.der)" END '' > n1.key
}

# first FILE prints the first certificate of a file.
first() { openssl x509 -in "$1"; }

# rewrite FILE COMMAND... replaces a file by the output of a command that reads it.
rewrite() {
    file=$1
    shift
    "$@" < "$file" > rewritten
    mv rewritten "$file"
}

# revoke ISSUER [NAME...] writes the list crl.pem.
revoke() {
    issuer=$1
    shift
    printf '[ca]\ndefault_ca=own\n[own]\ndatabase=index\ndefault_md=sha256\ndefault_crl_days=1\nunique_subject=no\n' > ca.cnf
    : > index
    for name; do openssl ca -config ca.cnf -cert "$issuer.crt" -keyfile "$issuer.key" -revoke "$name.crt"; done
    openssl ca -config ca.cnf -cert "$issuer.crt" -keyfile "$issuer.key" -gencrl -out crl.pem
}

CA=basicConstraints=CA:TRUE
USER=basicConstraints=CA:FALSE
USAGE=extendedKeyUsage
POLICY=certificatePolicies
REQUIRE=policyConstraints=requireExplicitPolicy
root ca "$CA"
