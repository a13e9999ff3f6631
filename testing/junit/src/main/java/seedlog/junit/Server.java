package seedlog.junit;

import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.PropertyNamingStrategies;
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse.BodyHandlers;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/** A running {@code sim serve}. It stops when this process ends, which closes its input. */
record Server(Process process, String url) {
    static final ObjectMapper JSON = new ObjectMapper()
            .setPropertyNamingStrategy(PropertyNamingStrategies.SNAKE_CASE)
            .disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES);
    private static final HttpClient HTTP = HttpClient.newBuilder()
            .version(HttpClient.Version.HTTP_1_1)
            .proxy(HttpClient.Builder.NO_PROXY)
            .build();
    private static final String CONTROL = "control: ";
    private static Server shared;

    /** Returns the server of this process, and starts it at the first call. */
    static synchronized Server shared() {
        if (shared == null) {
            String binary = System.getenv("SEEDLOG_SIM");
            shared = start(binary == null || binary.isEmpty() ? "sim" : binary);
        }
        return shared;
    }

    static Server start(String binary) {
        try {
            Process process = new ProcessBuilder(binary, "serve", "--no-cluster", "--stop-on-eof")
                    .redirectError(ProcessBuilder.Redirect.INHERIT)
                    .start();
            var timeout = CompletableFuture.runAsync(
                    process::destroy, CompletableFuture.delayedExecutor(30, TimeUnit.SECONDS));
            String line = process.inputReader().readLine();
            timeout.cancel(false);
            if (line == null || !line.startsWith(CONTROL)) {
                process.destroy();
                throw new IOException("it printed no control address");
            }
            return new Server(process, line.substring(CONTROL.length()));
        } catch (IOException error) {
            throw new SeedlogException("cannot start " + binary + " serve: " + error.getMessage()
                    + "; set SEEDLOG_SIM to seedlog's sim binary, or put sim on the PATH", error);
        }
    }

    /** Sends a request to the control API. The body can be null. */
    JsonNode call(String method, String path, Object body) {
        try {
            var content = body == null
                    ? BodyPublishers.noBody()
                    : BodyPublishers.ofString(JSON.writeValueAsString(body));
            var request = HttpRequest.newBuilder(URI.create(url + path))
                    .header("Content-Type", "application/json")
                    .method(method, content);
            var response = HTTP.send(request.build(), BodyHandlers.ofString());
            JsonNode result = JSON.readTree(response.body());
            if (response.statusCode() >= 300) {
                throw new SeedlogException(result.path("error").asText(), null);
            }
            return result;
        } catch (IOException error) {
            throw new SeedlogException(
                    "sim serve did not respond; check its standard error", error);
        } catch (InterruptedException error) {
            Thread.currentThread().interrupt();
            throw new SeedlogException("interrupted during " + method + " " + path, error);
        }
    }
}
