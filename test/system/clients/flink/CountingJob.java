import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.TransactionNamingStrategy;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.reader.deserializer.KafkaRecordDeserializationSchema;
import org.apache.flink.runtime.state.FunctionInitializationContext;
import org.apache.flink.runtime.state.FunctionSnapshotContext;
import org.apache.flink.streaming.api.checkpoint.CheckpointedFunction;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.util.Collector;
import org.apache.kafka.clients.consumer.ConsumerRecord;

/**
 * Counts each key's records in a local cluster. See ../transactions/workers.ts; the naming strategy, the
 * directory for checkpoints and the checkpoint to restore, which may be empty, follow its arguments.
 */
public class CountingJob {
    public static void main(String[] args) throws Exception {
        var config = Configuration.fromMap(Map.of(
                "jobmanager.bind-host", "127.0.0.1",
                "taskmanager.bind-host", "127.0.0.1",
                "rest.bind-address", "127.0.0.1",
                "execution.checkpointing.interval", "1s",
                "execution.checkpointing.dir", "file://" + args[5],
                "execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION",
                // An error of a Kafka client ends the process, and with it the test.
                "restart-strategy.type", "none",
                // The test suspends the process.
                "pekko.ask.timeout", "2min"));
        if (!args[6].isEmpty()) config.setString("execution.state-recovery.path", "file://" + args[6]);
        var source = KafkaSource.<Tuple2<String, String>>builder()
                .setBootstrapServers(args[0])
                .setTopics(args[1])
                .setGroupId(args[3])
                .setProperty("isolation.level", "read_committed")
                .setDeserializer(new KeyAndValue())
                .build();
        var sink = KafkaSink.<Tuple2<String, String>>builder()
                .setBootstrapServers(args[0])
                .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
                .setTransactionalIdPrefix(args[3])
                .setTransactionNamingStrategy(TransactionNamingStrategy.valueOf(args[4]))
                // Flink's default of an hour is above the brokers' limit, as it is in Kafka.
                .setProperty("transaction.timeout.ms", "600000")
                .setRecordSerializer(KafkaRecordSerializationSchema.<Tuple2<String, String>>builder()
                        .setTopic(args[2])
                        .setKeySerializationSchema(new Field(0))
                        .setValueSerializationSchema(new Field(1))
                        .build())
                .build();
        var environment = StreamExecutionEnvironment.createLocalEnvironment(2, config);
        environment.fromSource(source, WatermarkStrategy.noWatermarks(), "input")
                .keyBy(record -> record.f0, Types.STRING)
                .map(new Count())
                .sinkTo(sink);
        environment.execute();
    }

    static class KeyAndValue implements KafkaRecordDeserializationSchema<Tuple2<String, String>> {
        @Override
        public void deserialize(ConsumerRecord<byte[], byte[]> record, Collector<Tuple2<String, String>> out) {
            out.collect(Tuple2.of(new String(record.key(), UTF_8), new String(record.value(), UTF_8)));
        }

        @Override
        public TypeInformation<Tuple2<String, String>> getProducedType() {
            return Types.TUPLE(Types.STRING, Types.STRING);
        }
    }

    record Field(int index) implements SerializationSchema<Tuple2<String, String>> {
        @Override
        public byte[] serialize(Tuple2<String, String> record) {
            return record.<String>getField(index).getBytes(UTF_8);
        }
    }

    static class Count extends RichMapFunction<Tuple2<String, String>, Tuple2<String, String>>
            implements CheckpointedFunction {
        private final List<String> sinceSnapshot = new ArrayList<>();
        private transient ValueState<Long> total;

        @Override
        public void initializeState(FunctionInitializationContext context) {
            total = context.getKeyedStateStore().getState(new ValueStateDescriptor<>("total", Types.LONG));
        }

        @Override
        public Tuple2<String, String> map(Tuple2<String, String> record) throws Exception {
            // The sink commits on this thread. The delay lets the test kill the job after a checkpoint
            // has completed and before its transaction is committed.
            if (sinceSnapshot.isEmpty()) Thread.sleep(500);
            sinceSnapshot.add(record.f1);
            total.update(total.value() == null ? 1 : total.value() + 1);
            return Tuple2.of(record.f0, record.f1 + ":" + total.value());
        }

        /** Prints the checkpoint's id and the input values that it adds. */
        @Override
        public void snapshotState(FunctionSnapshotContext context) {
            System.out.println(context.getCheckpointId() + " " + String.join(" ", sinceSnapshot));
            sinceSnapshot.clear();
        }
    }
}
