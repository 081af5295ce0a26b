// What Java says, for the vectors beside it. Run by make.sh, and by the test of generated chains.

import java.io.ByteArrayInputStream;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.security.cert.PKIXBuilderParameters;
import java.security.cert.X509CertSelector;
import java.security.cert.X509Certificate;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.Map;
import java.util.Scanner;
import javax.net.ssl.CertPathTrustManagerParameters;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509TrustManager;
import javax.security.auth.x500.X500Principal;

public class Recorder {
    public static void main(String[] args) throws Exception {
        PrintStream out = new PrintStream(System.out, false, StandardCharsets.UTF_8);
        Scanner lines = new Scanner(System.in, StandardCharsets.UTF_8);
        Map<String, X509Certificate> known = args[0].equals("verdicts") ? certificates(Path.of(args[1])) : null;
        while (lines.hasNextLine()) {
            String line = lines.nextLine();
            out.println(known == null ? line.split(" ")[0] + " " + name(line.split(" ")[0]) : verdict(line, known));
        }
        out.flush();
    }

    /** The element Name, in hexadecimal, as X500Principal.getName() writes it; "!" if it refuses it. */
    static String name(String hex) {
        try {
            return new X500Principal(HexFormat.of().parseHex(hex)).getName();
        } catch (IllegalArgumentException e) {
            return "!";
        }
    }

    /** Whether a chain is trusted, as a client's and as a server's, with the trust manager that ZooKeeper makes. */
    static String verdict(String line, Map<String, X509Certificate> known) throws Exception {
        String[] words = line.split(" ");
        KeyStore store = KeyStore.getInstance("JKS");
        store.load(null, null);
        for (String name : words[1].split(",")) {
            store.setCertificateEntry(name, known.get(name));
        }
        PKIXBuilderParameters parameters = new PKIXBuilderParameters(store, new X509CertSelector());
        parameters.setRevocationEnabled(false);
        TrustManagerFactory factory = TrustManagerFactory.getInstance("PKIX");
        factory.init(new CertPathTrustManagerParameters(parameters));
        X509TrustManager manager = (X509TrustManager) factory.getTrustManagers()[0];
        X509Certificate[] chain = new X509Certificate[words.length - 2];
        for (int i = 0; i < chain.length; i++) {
            chain[i] = known.get(words[i + 2]);
        }
        String client = "yes";
        String server = "yes";
        try {
            manager.checkClientTrusted(chain, "EC");
        } catch (CertificateException e) {
            client = "no";
        }
        try {
            manager.checkServerTrusted(chain, "ECDHE_ECDSA");
        } catch (CertificateException e) {
            server = "no";
        }
        return client + " " + server + " " + line;
    }

    /** PEM blocks, each below a line with its name. */
    static Map<String, X509Certificate> certificates(Path file) throws Exception {
        Map<String, X509Certificate> known = new HashMap<>();
        for (String part : Files.readString(file).split("# ")) {
            if (!part.isEmpty()) {
                int end = part.indexOf('\n');
                byte[] pem = part.substring(end + 1).getBytes(StandardCharsets.US_ASCII);
                CertificateFactory factory = CertificateFactory.getInstance("X.509");
                known.put(part.substring(0, end),
                        (X509Certificate) factory.generateCertificate(new ByteArrayInputStream(pem)));
            }
        }
        return known;
    }
}
