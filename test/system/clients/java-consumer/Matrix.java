import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The rows of the Java client. See ../matrix/programs/protocol.ts. */
public class Matrix implements ConsumerRebalanceListener {
    private static final List<Integer> PARTITIONS = List.of(0, 1, 2, 3, 4, 5, 6, 7);

    public static void main(String[] args) {
        String mode = args[0], topic = args[2], name = args[3];
        var config = new HashMap<String, Object>(Map.of("bootstrap.servers", args[1]));
        config.put("security.protocol", "SASL_SSL");
        config.put("ssl.truststore.type", "PEM");
        config.put("ssl.truststore.location", System.getenv("EASTGUARD_CLIENT_TLS_CA_FILE"));
        config.put("sasl.mechanism", "SCRAM-SHA-256");
        config.put("sasl.jaas.config",
                "org.apache.kafka.common.security.scram.ScramLoginModule required username='%s' password='%s';"
                        .formatted(System.getenv("EASTGUARD_USER"), System.getenv("EASTGUARD_PASSWORD")));
        switch (mode) {
            case "plain", "idempotent" -> {
                config.put("enable.idempotence", mode.equals("idempotent"));
                produce(config, topic);
            }
            case "transactional" -> {
                config.put("transactional.id", name);
                transact(config, topic);
            }
            default -> {
                config.put("group.id", name);
                config.put("auto.offset.reset", "earliest");
                config.put("group.protocol", mode.equals("group") ? "classic" : "consumer");
                consume(config, topic);
            }
        }
    }

    private static void print(String outcome, int partition, String value, Exception error) {
        System.out.println((error == null ? outcome : "failed") + " " + partition + " " + value + " " + error);
    }

    private static void produce(Map<String, Object> config, String topic) {
        var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        for (var input = new Scanner(System.in); input.hasNextLine(); ) {
            var value = input.nextLine().split(" ")[0];
            for (var partition : PARTITIONS)
                producer.send(
                        new ProducerRecord<>(topic, partition, null, value),
                        (metadata, error) -> print("acked", partition, value, error));
        }
    }

    private static void transact(Map<String, Object> config, String topic) {
        var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        producer.initTransactions();
        for (var input = new Scanner(System.in); input.hasNextLine(); ) {
            var words = input.nextLine().split(" ");
            var commits = words[1].equals("commit");
            KafkaException failure = null;
            producer.beginTransaction();
            try {
                for (var partition : PARTITIONS)
                    producer.send(new ProducerRecord<>(topic, partition, null, words[0]));
                producer.flush();
                if (commits) producer.commitTransaction();
                else producer.abortTransaction();
            } catch (KafkaException error) {
                error.printStackTrace();
                failure = error;
                producer.abortTransaction();
            }
            for (var partition : PARTITIONS) print(commits ? "acked" : "aborted", partition, words[0], failure);
        }
    }

    private static void consume(Map<String, Object> config, String topic) {
        var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(topic), new Matrix());
        while (true)
            for (var record : consumer.poll(Duration.ofSeconds(1)))
                System.out.println("record " + record.partition() + " " + record.value() + " " + record.offset());
    }

    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
        if (!partitions.isEmpty()) System.out.println("joined");
    }

    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> partitions) {}
}
