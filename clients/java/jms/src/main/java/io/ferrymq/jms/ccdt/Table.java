package io.ferrymq.jms.ccdt;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** The entries of a JSON or binary table, and its warnings. Each warning is a JSON path, a colon and a text. */
final class Table {
    static final int BYTES_MAX = 16 << 20;

    private static final List<List<String>> NO_EFFECT = List.of(
            List.of("clientConnection", "queueManagerName", "the key is called queueManager"),
            List.of("connectionManagement", "disconnectInterval", "idle connections stay open"),
            List.of("connectionManagement", "heartbeatInterval", "use heartbeatTimeout"),
            List.of("connectionManagement", "keepAliveInterval", "use heartbeatTimeout"),
            List.of("connectionManagement", "localAddress", "the operating system chooses the local address"),
            List.of("connectionManagement", "sharingConversations", "each connection has its own socket"));

    private final List<UnknownKey> unknown = new ArrayList<>();
    private final List<Channel> channels = new ArrayList<>();
    private final List<String> warnings = new ArrayList<>();

    Table(byte[] data) throws CcdtException {
        if (data.length > BYTES_MAX) {
            throw new CcdtException("the table is larger than 16 MiB");
        }
        Map<String, Object> document = Schema.check(BinaryTable.isOne(data) ? BinaryTable.translate(data) : Json.parse(data), unknown);
        Map<String, List<String>> nearMisses = new HashMap<>();
        for (UnknownKey key : unknown) {
            if (key.isSecurity()) {
                String entry = key.path().substring(0, key.path().indexOf(']') + 1);
                nearMisses.computeIfAbsent(entry, path -> new ArrayList<>()).add(key.path() + ": " + key.advice());
            } else {
                warnings.add(key.path() + ": ignored: " + key.advice());
            }
        }
        for (Object entry : Json.array(required(document, "channel", "$"))) {
            String path = "$.channel[" + channels.size() + "]";
            channels.add(channel(Json.object(entry), path, nearMisses.getOrDefault(path, new ArrayList<>())));
            warnOfIdleKeys(Json.object(entry), path);
        }
    }

    List<Channel> channels() {
        return channels;
    }

    List<String> warnings() {
        return warnings;
    }

    private Channel channel(Map<String, Object> entry, String path, List<String> obstacles) throws CcdtException {
        Map<String, Object> connection = Json.object(entry.get("clientConnection"));
        List<Address> addresses = addresses(connection.get("connection"), path + ".clientConnection.connection", obstacles);
        String name = (String) required(entry, "name", path);
        required(entry, "type", path);
        if (!name.matches(Channel.NAME_PATTERN)) {
            throw new CcdtException(path + ".name", "expected 1 to 20 letters, digits or . _ / %");
        }
        String queueManager = (String) connection.getOrDefault("queueManager", "");
        if (!queueManager.matches(Channel.QUEUE_MANAGER_PATTERN)) {
            throw new CcdtException(path + ".clientConnection.queueManager", "expected up to 48 letters, digits or . _ / %");
        }
        Json.object(entry.get("exits")).forEach((kind, exits) -> checkExits(exits, path + ".exits." + kind, obstacles));
        Map<String, Object> security = Json.object(entry.get("transmissionSecurity"));
        String cipherSpec = CipherSpec.normalize((String) security.getOrDefault("cipherSpecification", ""));
        String peerName = (String) security.getOrDefault("certificatePeerName", "");
        checkSecurity(cipherSpec, peerName, path + ".transmissionSecurity", obstacles);
        warnings.addAll(obstacles);
        Map<String, Object> management = Json.object(entry.get("connectionManagement"));
        return new Channel(channels.size(), name, addresses, queueManager,
                (int) management.getOrDefault("clientWeight", 0),
                !"none".equals(management.get("affinity")),
                ((String) management.getOrDefault("defaultReconnect", "yes")).replace("qmgr", "queueManager"),
                cipherSpec, peerName, (String) security.getOrDefault("certificateLabel", ""),
                (int) Json.object(entry.get("general")).getOrDefault("maximumMessageLength", 0),
                String.join("; ", obstacles));
    }

    private List<Address> addresses(Object items, String path, List<String> obstacles) throws CcdtException {
        List<Address> addresses = new ArrayList<>();
        for (Object item : Json.array(items)) {
            String at = path + "[" + addresses.size() + "]";
            Map<String, Object> keys = Json.object(item);
            Address address = Address.of((String) required(keys, "host", at), (int) keys.getOrDefault("port", Address.DEFAULT_PORT));
            if (!address.isValid()) {
                obstacles.add(at + ".host: '" + Schema.shown(address.host()) + "' is not a host name or IP address");
            }
            addresses.add(address);
        }
        if (addresses.isEmpty()) {
            obstacles.add(path + ": the entry has no address; add one");
        }
        return addresses;
    }

    private static void checkExits(Object exits, String path, List<String> obstacles) {
        if (exits instanceof List<?> list) {
            for (int i = 0; i < list.size(); i++) {
                checkExits(list.get(i), path + "[" + i + "]", obstacles);
            }
        } else if (!"".equals(Json.object(exits).getOrDefault("name", ""))) {
            obstacles.add(path + ".name: exits are not supported; remove it to use this entry");
        }
    }

    private static void checkSecurity(String cipherSpec, String peerName, String path, List<String> obstacles) {
        if (!cipherSpec.isEmpty() && !CipherSpec.isSupported(cipherSpec)) {
            obstacles.add(path + ".cipherSpecification: " + Schema.shown(cipherSpec) + " is not supported; use ANY_TLS12_OR_HIGHER");
        }
        if (cipherSpec.isEmpty() && !peerName.isEmpty()) {
            obstacles.add(path + ".certificatePeerName: a peer name needs TLS; set a cipherSpecification");
        }
        try {
            PeerPattern.parse(peerName);
        } catch (IllegalArgumentException invalid) {
            obstacles.add(path + ".certificatePeerName: " + invalid.getMessage());
        }
    }

    private void warnOfIdleKeys(Map<String, Object> entry, String path) {
        for (List<String> key : NO_EFFECT) {
            Object value = Json.object(entry.get(key.get(0))).getOrDefault(key.get(1), "");
            if (!List.of("", List.of()).contains(value)) {
                warnings.add(path + "." + key.get(0) + "." + key.get(1) + ": no effect; " + key.get(2));
            }
        }
        Json.object(entry.get("compression")).forEach((key, value) -> {
            List<?> methods = Json.array(value);
            for (int i = 0; i < methods.size(); i++) {
                if (!"none".equalsIgnoreCase((String) methods.get(i))) {
                    warnings.add(path + ".compression." + key + "[" + i + "]: no effect; nothing is compressed");
                }
            }
        });
    }

    private Object required(Map<String, Object> members, String key, String parent) throws CcdtException {
        if (members.containsKey(key)) {
            return members.get(key);
        }
        String path = parent + "." + key;
        throw unknown.stream().filter(other -> other.meant().contains(path)).findFirst()
                .map(other -> new CcdtException(other.path(), other.advice()))
                .orElse(new CcdtException(path, "this key is required"));
    }
}
