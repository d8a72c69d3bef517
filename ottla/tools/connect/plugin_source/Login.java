package ottla.connect;

import jakarta.ws.rs.container.ContainerRequestContext;
import jakarta.ws.rs.container.ContainerRequestFilter;
import jakarta.ws.rs.core.Response;
import java.nio.charset.StandardCharsets;
import java.security.MessageDigest;
import java.util.Base64;
import java.util.regex.Pattern;

/** Rejects REST requests without the worker's password; see ottla/tools/connect/login.py. */
public final class Login implements ContainerRequestFilter {
    static final String PASSWORD = "ottla.rest.password";
    /** The probe, and the two requests between workers, whose signatures Kafka Connect checks itself. */
    private static final Pattern OPEN = Pattern.compile(
        "GET /?health|POST /?connectors/[^/]+/tasks/?|PUT /?connectors/[^/]+/fence/?");

    private final byte[] expected;

    Login(String password) {
        expected = bytes("Basic " + Base64.getEncoder().encodeToString(bytes("ottla:" + password)));
    }

    @Override
    public void filter(ContainerRequestContext request) {
        boolean isOpen = OPEN.matcher(request.getMethod() + " " + request.getUriInfo().getPath()).matches();
        if (!isOpen && !MessageDigest.isEqual(bytes(String.valueOf(request.getHeaderString("Authorization"))), expected)) {
            request.abortWith(Response.status(Response.Status.UNAUTHORIZED)
                .header("WWW-Authenticate", "Basic realm=\"Kafka Connect\"").type("application/json")
                .entity("{\"error_code\":401,\"message\":\"log in as ottla, with the worker's password\"}").build());
        }
    }

    private static byte[] bytes(String text) {
        return text.getBytes(StandardCharsets.UTF_8);
    }
}
