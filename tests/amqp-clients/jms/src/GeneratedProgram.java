import jakarta.jms.*;
import java.util.ArrayList;
import java.util.Enumeration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.function.IntPredicate;
import org.apache.qpid.jms.JmsConnectionFactory;

/**
 * Chooses the steps of a JMS program from a seed, and runs them against one broker.
 *
 * <p>JMS leaves open which consumer prefetches a message, and when. So a queue or subscription has competing consumers, browsers beside a consumer,
 * and priorities that overtake waiting messages only in the programs that turn prefetch off.
 */
final class GeneratedProgram implements AutoCloseable {
    private static final int STEPS = 60;
    private static final long HOUR = 3_600_000;
    /** Milliseconds for which the reference may deliver late. They pass in full only if the brokers differ. */
    private static final long LATE = 30_000;
    private static final List<String> MODES = List.of("SESSION_TRANSACTED", "AUTO_ACKNOWLEDGE", "CLIENT_ACKNOWLEDGE", "DUPS_OK_ACKNOWLEDGE");

    private enum Kind { QUEUE, TEMPORARY_QUEUE, TOPIC, TEMPORARY_TOPIC }

    private enum Subscription { PLAIN, DURABLE, SHARED, SHARED_DURABLE }

    /** A destination. A temporary one belongs to connection 0. */
    private record Place(String label, Kind kind, boolean isGrouped, Destination destination) {}

    /** A queue, or a subscription of a topic, and the connection that reads it. */
    private record Source(String label, Place place, Subscription subscription, int connection, String selector, boolean noLocal) {}

    private record Reader(String label, Source source, Work work, MessageConsumer consumer) {}

    /** A session, with the messages that it has not settled and the readers that they came from. */
    private record Work(String label, int connection, Session session, List<Message> unsettled, List<Reader> holders, Map<Destination, MessageProducer> producers) {
        MessageProducer producer(Destination to) throws JMSException {
            if (!producers.containsKey(to)) {
                producers.put(to, session.createProducer(to));
            }
            return producers.get(to);
        }
    }

    private final Transcript transcript = new Transcript();
    private final String prefix = "G" + UUID.randomUUID().toString().substring(24);
    private final Connection[] connections = new Connection[2];
    private final List<Work> sessions = new ArrayList<>();
    private final List<Place> places = new ArrayList<>();
    private final List<Source> sources = new ArrayList<>();
    private final List<Reader> readers = new ArrayList<>();
    private final IntPredicate isAwaited;
    private final Dice dice;
    private final GeneratedMessages messages;
    private final ConnectionFactory factory;
    private final boolean prefetches;
    private final int lowestPriority;
    private int labels;

    private GeneratedProgram(long seed, String url, IntPredicate isAwaited) {
        this.isAwaited = isAwaited;
        dice = new Dice(seed);
        messages = new GeneratedMessages(dice);
        prefetches = !dice.oneIn(3);
        lowestPriority = dice.of(0, 4, 4);
        String noPrefetch = "&jms.prefetchPolicy.queuePrefetch=0&jms.prefetchPolicy.topicPrefetch=0&jms.prefetchPolicy.durableTopicPrefetch=0";
        factory = new JmsConnectionFactory(url + "?jms.connectTimeout=" + Node.PATIENCE + (prefetches ? "" : noPrefetch));
    }

    /** At the awaited lines of its transcript, the program waits for a message. Elsewhere it takes only what the broker has at once. */
    static Transcript run(long seed, String url, IntPredicate isAwaited) throws Exception {
        try (GeneratedProgram program = new GeneratedProgram(seed, url, isAwaited)) {
            try {
                program.open();
                for (int step = 0; step < STEPS; step++) {
                    program.step();
                }
                program.finish();
            } catch (JMSException error) {
                program.transcript.add("failed on " + url + ": " + error);
            }
            return program.transcript;
        }
    }

    private String label(Object kind) {
        labels++;
        return kind + "_" + labels;
    }

    private void open() throws JMSException {
        transcript.add("prefetch " + prefetches);
        connect(0);
        connect(1);
        Session session = sessions.get(0).session;
        for (int left = dice.below(3); left >= 0; left--) {
            Kind kind = dice.of(Kind.QUEUE, Kind.TOPIC, dice.of(Kind.values()), dice.of(Kind.values()));
            boolean isGrouped = dice.oneIn(4);
            String label = label(isGrouped ? "GROUPED_" + kind : kind) + dice.of("", ".eu", "-events", "/a", ".a-name-that-is-longer-than-an-MQ-name");
            Place place = new Place(label, kind, isGrouped, switch (kind) {
                case QUEUE -> session.createQueue(prefix + label);
                case TOPIC -> session.createTopic(prefix + label);
                case TEMPORARY_QUEUE -> session.createTemporaryQueue();
                case TEMPORARY_TOPIC -> session.createTemporaryTopic();
            });
            places.add(place);
            for (int count = 0; count < 3; count++) {
                addSource(place);
            }
        }
    }

    private void addSource(Place place) {
        Subscription subscription = place.kind == Kind.TOPIC ? dice.of(Subscription.values()) : Subscription.PLAIN;
        boolean isTemporary = place.kind == Kind.TEMPORARY_QUEUE || place.kind == Kind.TEMPORARY_TOPIC;
        boolean noLocal = place.destination instanceof Topic && !isShared(subscription) && dice.oneIn(4);
        // Listed difference: a selector sees only the oldest message of a group.
        String selector = place.isGrouped && place.kind == Kind.QUEUE ? "JMSXGroupID <> 'g1'" : selector(place);
        sources.add(new Source(label(subscription), place, subscription, isTemporary ? 0 : dice.below(2), dice.of(selector, null), noLocal));
    }

    /** Listed difference: without the parentheses, Artemis applies no-local only to the last operand of an OR. */
    private String selector(Place place) {
        return "(" + new GeneratedSelectors(dice, place.destination instanceof Queue).selector() + ")";
    }

    private static boolean isShared(Subscription subscription) {
        return subscription == Subscription.SHARED || subscription == Subscription.SHARED_DURABLE;
    }

    private static boolean isDurable(Source source) {
        return source.subscription == Subscription.DURABLE || source.subscription == Subscription.SHARED_DURABLE;
    }

    private void connect(int number) throws JMSException {
        connections[number] = factory.createConnection();
        connections[number].setClientID(prefix + "-" + number);
        connections[number].start();
        openSession(number);
        openSession(number);
    }

    private Work openSession(int connection) throws JMSException {
        int mode = dice.below(MODES.size());
        Session session = connections[connection].createSession(mode);
        Work work = new Work(label(MODES.get(mode)), connection, session, new ArrayList<>(), new ArrayList<>(), new HashMap<>());
        transcript.add("open " + work.label + " on connection " + connection);
        sessions.add(work);
        return work;
    }

    private void step() throws Exception {
        Reader reader = readers.isEmpty() ? null : dice.among(readers);
        Work work = reader == null || dice.oneIn(2) ? dice.among(sessions) : reader.work;
        int choice = dice.below(100);
        if (choice < 34) {
            send(work, dice.among(places));
        } else if (choice < 50) {
            settle(work, dice.oneIn(2));
        } else if (choice < 56) {
            browse(dice.among(places));
        } else if (choice < 59) {
            closeSession(work);
            openSession(work.connection);
        } else if (choice < 60) {
            reconnect();
        } else if (choice < 62) {
            replace(dice.among(sources));
        } else if (choice < 74 || reader == null) {
            Source source = dice.among(sources);
            if (mayRead(source)) {
                openReader(source, sessionOn(source.connection));
            }
        } else if (choice < 78) {
            transcript.add("close " + reader.label);
            reader.consumer.close();
            readers.remove(reader);
        } else {
            receive(reader, dice.of(1, 1, 2, STEPS));
        }
    }

    private Work sessionOn(int connection) {
        return dice.among(sessions.stream().filter(work -> work.connection == connection).toList());
    }

    /** The sources with a link. The client keeps that of a closed consumer until its messages are settled. */
    private List<Source> attached(Place place) {
        List<Reader> all = new ArrayList<>(readers);
        sessions.forEach(work -> all.addAll(work.holders));
        return all.stream().map(Reader::source).filter(source -> source.place == place).toList();
    }

    private boolean mayRead(Source source) {
        // Listed difference: a group does not stay with one consumer.
        boolean mayCompete = !prefetches && !source.place.isGrouped;
        if (source.place.destination instanceof Topic) {
            return !attached(source.place).contains(source) || mayCompete && isShared(source.subscription);
        }
        return attached(source.place).isEmpty() || mayCompete;
    }

    private void send(Work work, Place place) throws Exception {
        // Listed difference: a browser on Artemis can stall at a long message.
        Message message = messages.message(work.session, place.destination instanceof Topic);
        transcript.register(message);
        message.setJMSReplyTo(dice.oneIn(2) ? null : dice.among(places).destination);
        if (place.isGrouped && !dice.oneIn(5)) {
            message.setStringProperty("JMSXGroupID", "g" + dice.below(3));
            message.setIntProperty("JMSXGroupSeq", 1 + dice.below(3));
        }
        // Listed differences: a group keeps its order despite priorities, and Artemis can misorder three priorities.
        boolean mayOvertake = !place.isGrouped && (!prefetches || attached(place).isEmpty() && !work.session.getTransacted());
        MessageProducer producer = work.producer(dice.oneIn(3) ? null : place.destination);
        producer.setPriority(lowestPriority + (mayOvertake ? dice.of(0, 0, 5, 5) : 0));
        producer.setDeliveryMode(dice.of(DeliveryMode.PERSISTENT, DeliveryMode.NON_PERSISTENT));
        producer.setTimeToLive(dice.oneIn(4) ? 2 * HOUR : 0);
        producer.setDeliveryDelay(dice.oneIn(20) ? HOUR : 0);
        producer.setDisableMessageID(dice.oneIn(10));
        producer.setDisableMessageTimestamp(dice.oneIn(10));
        sendAndWait(work, producer, place.destination, message);
        transcript.add(work.label + " sends to " + place.label + ": " + Transcript.headers(message) + " ttl=" + producer.getTimeToLive()
                + " delay=" + producer.getDeliveryDelay() + " id=" + !producer.getDisableMessageID()
                + " timestamp=" + !producer.getDisableMessageTimestamp() + " " + GeneratedMessages.properties(message));
        // The order of two open transactions' messages is not specified.
        if (work.session.getTransacted()) {
            if (dice.oneIn(3)) {
                send(work, dice.among(places));
            } else {
                settle(work, !dice.oneIn(4));
            }
        }
    }

    /** Only a completion listener learns when a non-persistent message has arrived. */
    private static void sendAndWait(Work work, MessageProducer producer, Destination to, Message message) throws Exception {
        if (work.session.getTransacted() || producer.getDeliveryMode() == DeliveryMode.PERSISTENT) {
            if (producer.getDestination() == null) {
                producer.send(to, message);
            } else {
                producer.send(message);
            }
            return;
        }
        Completion completion = new Completion();
        if (producer.getDestination() == null) {
            producer.send(to, message, completion);
        } else {
            producer.send(message, completion);
        }
        completion.get(Node.PATIENCE, TimeUnit.MILLISECONDS);
    }

    private static final class Completion extends CompletableFuture<Message> implements CompletionListener {
        @Override
        public void onCompletion(Message message) {
            complete(message);
        }

        @Override
        public void onException(Message message, Exception error) {
            completeExceptionally(error);
        }
    }

    private Reader openReader(Source source, Work work) throws JMSException {
        String label = label("consumer");
        transcript.add(work.label + " opens " + label + " on " + source.place.label + " as " + source.label + " noLocal=" + source.noLocal
                + " where " + source.selector);
        Destination from = source.place.destination;
        Reader reader = new Reader(label, source, work, switch (source.subscription) {
            case PLAIN -> work.session.createConsumer(from, source.selector, source.noLocal);
            case DURABLE -> work.session.createDurableConsumer((Topic) from, source.label, source.selector, source.noLocal);
            case SHARED -> work.session.createSharedConsumer((Topic) from, source.label, source.selector);
            case SHARED_DURABLE -> work.session.createSharedDurableConsumer((Topic) from, source.label, source.selector);
        });
        readers.add(reader);
        return reader;
    }

    private void receive(Reader reader, int count) throws JMSException {
        transcript.add(reader.label + " receives up to " + count);
        Work work = reader.work;
        for (int left = count; left > 0; left--) {
            Message message = isAwaited.test(transcript.lines().size()) ? reader.consumer.receive(LATE) : reader.consumer.receiveNoWait();
            if (message == null) {
                return;
            }
            transcript.received(message);
            if (work.session.getTransacted() || work.session.getAcknowledgeMode() == Session.CLIENT_ACKNOWLEDGE) {
                work.unsettled.add(message);
                work.holders.add(reader);
            }
        }
    }

    private void settle(Work work, boolean shouldSucceed) throws JMSException {
        // Qpid JMS may throw ConcurrentModificationException when it recovers the messages of a closed consumer.
        boolean succeeds = shouldSucceed || !work.session.getTransacted() && !readers.containsAll(work.holders);
        transcript.add(work.label + (succeeds ? " commits or acknowledges" : " rolls back or recovers"));
        if (work.session.getTransacted()) {
            if (succeeds) {
                work.session.commit();
            } else {
                work.session.rollback();
            }
            work.holders.clear();
        } else if (!succeeds) {
            work.session.recover();
        } else if (!work.unsettled.isEmpty()) {
            work.unsettled.get(0).acknowledge();
        }
        work.unsettled.clear();
    }

    private void browse(Place place) throws JMSException {
        if (place.destination instanceof Queue queue && (!prefetches || attached(place).isEmpty())) {
            String selector = dice.oneIn(4) ? null : selector(place);
            transcript.add("browse " + place.label + " where " + selector);
            try (Session session = connections[0].createSession(); QueueBrowser browser = session.createBrowser(queue, selector)) {
                for (Enumeration<?> found = browser.getEnumeration(); found.hasMoreElements(); ) {
                    transcript.browsed((Message) found.nextElement());
                }
            }
        }
    }

    private void closeSession(Work work) throws JMSException {
        transcript.add("close " + work.label);
        work.session.close();
        sessions.remove(work);
        readers.removeIf(reader -> reader.work == work);
    }

    private void reconnect() throws JMSException {
        transcript.add("reconnect connection 1");
        connections[1].close();
        sessions.removeIf(work -> work.connection == 1);
        readers.removeIf(reader -> reader.work.connection == 1);
        connect(1);
    }

    /** Deletes an inactive durable subscription, or gives its next consumer another selector. */
    private void replace(Source source) throws JMSException {
        if (!isDurable(source) || attached(source.place).contains(source)) {
            return;
        }
        if (dice.oneIn(2)) {
            unsubscribe(source);
        } else {
            sources.set(sources.indexOf(source),
                    new Source(source.label, source.place, source.subscription, source.connection, selector(source.place), source.noLocal));
        }
    }

    private void unsubscribe(Source source) throws JMSException {
        transcript.add("unsubscribe " + source.label);
        try (Session session = connections[source.connection].createSession()) {
            session.unsubscribe(source.label);
        } catch (InvalidDestinationException unknown) {
            transcript.add("  unknown subscription");
        }
    }

    /** Shows what every consumer, subscription and queue has left. */
    private void finish() throws Exception {
        for (Reader reader : readers) {
            receive(reader, STEPS);
        }
        for (Work work : List.copyOf(sessions)) {
            closeSession(work);
        }
        for (Source source : sources) {
            if (isDurable(source)) {
                Work work = openSession(source.connection);
                receive(openReader(source, work), STEPS);
                closeSession(work);
                unsubscribe(source);
            }
        }
        for (Place place : places) {
            if (place.destination instanceof Queue) {
                browse(place);
                listen(place);
            }
        }
    }

    /** Empties a queue with a listener, up to a last message without a number. */
    private void listen(Place place) throws Exception {
        Work work = openSession(0);
        transcript.add(work.label + " listens to " + place.label);
        Message last = work.session.createMessage();
        work.session.createProducer(place.destination).send(last, DeliveryMode.PERSISTENT, lowestPriority, 0);
        settle(work, true);
        BlockingQueue<Message> arrived = new LinkedBlockingQueue<>();
        work.session.createConsumer(place.destination).setMessageListener(arrived::add);
        while (true) {
            Message message = arrived.poll(Node.PATIENCE, TimeUnit.MILLISECONDS);
            if (message == null) {
                throw new JMSException("the listener did not get the last message");
            }
            if (!message.propertyExists("number")) {
                break;
            }
            transcript.received(message);
        }
        closeSession(work);
    }

    @Override
    public void close() throws JMSException {
        for (Connection connection : connections) {
            if (connection != null) {
                connection.close();
            }
        }
    }
}
