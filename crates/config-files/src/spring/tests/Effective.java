import java.io.IOException;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.autoconfigure.kafka.KafkaProperties;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.cloud.stream.binder.BinderFactory;
import org.springframework.cloud.stream.binder.ExtendedConsumerProperties;
import org.springframework.cloud.stream.binder.ExtendedProducerProperties;
import org.springframework.cloud.stream.binder.kafka.KafkaMessageChannelBinder;
import org.springframework.cloud.stream.binder.kafka.properties.KafkaBinderConfigurationProperties;
import org.springframework.cloud.stream.binder.kafka.utils.BindingUtils;
import org.springframework.cloud.stream.config.BindingServiceProperties;
import org.springframework.context.ApplicationContext;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.core.env.StandardEnvironment;
import org.springframework.core.env.SystemEnvironmentPropertySource;
import org.springframework.core.io.DefaultResourceLoader;
import org.springframework.messaging.MessageChannel;

/**
 * Starts Spring Boot on each directory, and writes the settings of its clients to `effective.txt`
 * there. It creates no client, so it connects to nothing.
 */
public final class Effective {
    private Effective() {}

    @EnableAutoConfiguration
    static class WithBinder {}

    public static void main(String[] directories) throws IOException {
        for (String name : directories) {
            Path directory = Path.of(name);
            List<String> lines = new ArrayList<>();
            URL[] classPath = {directory.resolve("src/main/resources").toUri().toURL()};
            try (var loader = new URLClassLoader(classPath)) {
                run(directory, loader, lines);
            } catch (RuntimeException error) {
                lines = List.of("refused " + NestedExceptionUtils.getMostSpecificCause(error));
            }
            Files.write(directory.resolve("effective.txt"), lines);
        }
    }

    private static void run(Path directory, ClassLoader loader, List<String> lines)
            throws IOException {
        Map<String, Object> variables = new HashMap<>();
        for (String line : Files.readAllLines(directory.resolve("variables.txt"))) {
            String[] parts = line.split("=", 2);
            variables.put(parts[0], parts[1]);
        }
        var environment = new StandardEnvironment();
        // A binder's context inherits a source only if it has no source of the same name.
        environment.getPropertySources().replace("systemEnvironment",
                new SystemEnvironmentPropertySource("test-systemEnvironment", variables));
        boolean hasBinder = variables.containsKey("HAS_BINDER");
        var application = new SpringApplication(
                new DefaultResourceLoader(loader), hasBinder ? WithBinder.class : Object.class);
        application.setEnvironment(environment);
        // These are the default locations, with the directory as the working directory.
        String locations = "optional:classpath:/;optional:classpath:/config/,"
                + "optional:file:" + directory + "/;optional:file:" + directory + "/config/";
        try (var context = application.run("--spring.config.location=" + locations,
                "--spring.main.banner-mode=off", "--logging.level.root=off")) {
            if (hasBinder) {
                addBinding(context, "ship-in-0", lines);
                addBinding(context, "ship-out-0", lines);
                return;
            }
            var kafka = Binder.get(environment).bindOrCreate("spring.kafka", KafkaProperties.class);
            add("Producer", kafka.buildProducerProperties(null), lines);
            add("Consumer", kafka.buildConsumerProperties(null), lines);
        }
    }

    private static void addBinding(ApplicationContext context, String name, List<String> lines) {
        var service = context.getBean(BindingServiceProperties.class);
        Object found = context.getBean(BinderFactory.class)
                .getBinder(service.getBinder(name), MessageChannel.class);
        var binder = (KafkaMessageChannelBinder) found;
        var shared = (KafkaBinderConfigurationProperties)
                new DirectFieldAccessor(binder).getPropertyValue("configurationProperties");
        if (name.contains("-in-")) {
            String group = service.getGroup(name);
            var own = new ExtendedConsumerProperties<>(binder.getExtendedConsumerProperties(name));
            var settings = BindingUtils.createConsumerConfigs(group == null, group, own, shared);
            add("Consumer", settings, lines);
            return;
        }
        var transaction = shared.getTransaction();
        var own = new ExtendedProducerProperties<>(transaction.getTransactionIdPrefix() == null
                ? binder.getExtendedProducerProperties(name)
                : transaction.getProducer().getExtension());
        add("Producer", BindingUtils.createProducerConfigs(own, shared), lines);
    }

    private static void add(String client, Map<String, Object> settings, List<String> lines) {
        settings.forEach((name, value) -> {
            if (value != null) {
                lines.add(client + " " + name + "=" + value);
            }
        });
    }
}
