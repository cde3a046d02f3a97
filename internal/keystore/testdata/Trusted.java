import java.io.File;
import java.security.KeyStore;
import java.util.Arrays;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509TrustManager;

/** Prints each store's name, and the sorted common names of the issuers that Java's trust manager accepts. */
class Trusted {
    public static void main(String[] files) throws Exception {
        for (String file : files) {
            TrustManagerFactory factory = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
            factory.init(KeyStore.getInstance(new File("testdata", file), "changeit".toCharArray()));
            var issuers = Arrays.stream(((X509TrustManager) factory.getTrustManagers()[0]).getAcceptedIssuers());
            var names = issuers.map(c -> c.getSubjectX500Principal().getName().substring("CN=".length())).sorted();
            System.out.println(file + " " + String.join(" ", names.toList()));
        }
    }
}
