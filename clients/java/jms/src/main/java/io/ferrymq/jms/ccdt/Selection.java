package io.ferrymq.jms.ccdt;

import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.SplittableRandom;
import java.util.stream.Collectors;

/** The order in which the entries of one table are tried; clients/ccdt-vectors.json specifies it. */
final class Selection {
    private static final int NAMES_SHOWN_MAX = 10;

    private final Map<String, List<Channel>> groups;
    private final Set<Channel> failed = new LinkedHashSet<>();
    private final long hostSeed;
    /** This class is SplitMix64, the generator of all clients. */
    private final SplittableRandom seeds;

    Selection(List<Channel> channels, String host, long seed) {
        groups = channels.stream().collect(Collectors.groupingBy(Channel::queueManager));
        hostSeed = fnv1a(host);
        seeds = new SplittableRandom(seed);
    }

    static long fnv1a(String text) {
        long hash = 0xCBF29CE484222325L;
        for (byte next : text.getBytes(StandardCharsets.UTF_8)) {
            hash = (hash ^ Byte.toUnsignedLong(next)) * 0x100000001B3L;
        }
        return hash;
    }

    synchronized List<Channel> order(String queueManager) throws CcdtException {
        String key = queueManager.strip().replaceFirst("^\\*", "");
        List<Channel> group = groups.get(key);
        if (group == null) {
            List<String> names = groups.keySet().stream().sorted().limit(NAMES_SHOWN_MAX).map(name -> "'" + name + "'").toList();
            throw new CcdtException(2058, "no entry has queueManager '" + key + "'; choose one such as " + names, null);
        }
        List<Channel> order = new ArrayList<>(group.stream().filter(it -> it.weight() == 0).sorted(Comparator.comparing(Channel::name)).toList());
        List<Channel> left = new ArrayList<>(group.stream().filter(it -> it.weight() > 0).toList());
        SplittableRandom numbers = new SplittableRandom(group.get(0).preferred() ? hostSeed : seeds.nextLong());
        int total = left.stream().mapToInt(Channel::weight).sum();
        while (total > 0) {
            long point = Long.remainderUnsigned(numbers.nextLong(), total);
            int index = 0;
            while (point >= left.get(index).weight()) {
                point -= left.get(index).weight();
                index++;
            }
            total -= left.get(index).weight();
            order.add(left.remove(index));
        }
        order.removeAll(failed);
        failed.stream().filter(it -> it.queueManager().equals(key)).forEach(order::add);
        return order;
    }

    synchronized void reportFailure(Channel channel) {
        List<Channel> group = groups.getOrDefault(channel.queueManager(), List.of());
        if (channel.weight() > 0 && group.contains(channel) && group.get(0).preferred()) {
            failed.remove(channel);
            failed.add(channel);
        }
    }
}
