import com.google.gson.Gson;
import com.google.protobuf.ByteString;
import io.ferrymq.queues.v1.*;
import io.grpc.*;
import io.grpc.stub.MetadataUtils;

void main(String[] arguments) throws IOException {
    String mode = arguments[0];
    String queue = arguments[2];
    var tls = TlsChannelCredentials.newBuilder().trustManager(new File(System.getenv("FERRYMQ_CA")))
            .keyManager(new File(System.getenv("FERRYMQ_CERT")), new File(System.getenv("FERRYMQ_KEY")));
    var retries = Files.readString(Path.of("../../proto/ferrymq/queues/v1/service-config.json"));
    var metadata = new Metadata();
    metadata.put(Metadata.Key.of("ferrymq-channel", Metadata.ASCII_STRING_MARSHALLER), "APP.SVRCONN");
    var queues = QueuesGrpc.newBlockingStub(Grpc.newChannelBuilder(arguments[1], tls.build())
            .defaultServiceConfig(new Gson().<Map<String, ?>>fromJson(retries, Map.class))
            .intercept(MetadataUtils.newAttachHeadersInterceptor(metadata)).build());

    for (String order; "send".equals(mode) && (order = IO.readln()) != null; ) {
        var message = text(order).setReplyToQueue("SHIPMENTS");
        queues.send(SendRequest.newBuilder().setSendId(UUID.randomUUID().toString()).setQueue(queue).setMessage(message).build());
        IO.println("sent " + order);
    }
    while ("work".equals(mode)) {
        var got = queues.receive(ReceiveRequest.newBuilder().setQueue(queue).setLeaseMs(10_000).build());
        var order = got.getMessage().getData().toStringUtf8();
        if ("teapot".equals(order)) {
            queues.nack(NackRequest.newBuilder().setReceipt(got.getReceipt()).setCause("no teapots").build());
        } else if (got.hasMessage()) {
            var reply = Reply.newBuilder().setQueue(got.getMessage().getReplyToQueue())
                    .setMessage(text("shipped " + order).setCorrelationId(got.getMessageId()));
            try {
                queues.ack(AckRequest.newBuilder().setReceipt(got.getReceipt()).addReplies(reply).build());
                IO.println("shipped " + order);
            } catch (StatusRuntimeException error) {
                if (error.getStatus().getCode() != Status.Code.ABORTED) throw error; // ABORTED: the order comes again.
            }
        }
    }
}

Message.Builder text(String text) {
    return Message.newBuilder().setData(ByteString.copyFromUtf8(text)).setIsText(true);
}
