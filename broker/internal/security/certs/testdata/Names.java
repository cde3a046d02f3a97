import java.util.HexFormat;
import javax.security.auth.x500.X500Principal;

/** Prints subjects as DER in hex, and as Java writes them: what Kafka makes a principal of. */
class Names {
    static final String[] NAMES = {
        "CN=app,OU=data,O=Example,C=DE",
        "CN=app, OU=one, OU=two, DC=example, DC=org",
        "UID=u1,CN=app,STREET=Main,ST=Some,L=Here",
        "CN=app+UID=7,O=x",
        "UID=7+CN=app+OU=q,O=x",
        "CN=Doe\\, John,O=a\\+b\\=c",
        "CN=\\ lead and trail\\ ,O=x",
        "CN=Jörg Müller,O=Ünï",
        "CN=\u4f60\u597d \ud83d\ude00",
        "EMAILADDRESS=a@example.org,CN=app",
        "SERIALNUMBER=12,T=Dr,GIVENNAME=Ann,SURNAME=Lee,CN=app",
        "CN=\\#hash\\\"quote\\\\back\\;semi\\<\\>",
        "CN=x,OU=CN\\=admin",
        "CN=a,CN=b",
        "CN=*.example.org",
        "CN=under_score@at!&|",
        "CN=",
        "",
        "1.2.3.4=#0c0161,CN=odd",
        "CN=#1e0400410042",
        "CN=#020105",
        "CN=#140341e442",
        "CN=two  blanks   inside",
        "CN=  ",
    };

    public static void main(String[] args) {
        for (String s : NAMES) {
            byte[] der = new X500Principal(s).getEncoded();
            X500Principal p = new X500Principal(der); // as it comes from a certificate
            System.out.println(HexFormat.of().formatHex(der) + "\t" + p.getName());
        }
    }
}
