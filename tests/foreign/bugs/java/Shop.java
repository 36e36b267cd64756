// The jobs of a shop, each with a bug.
package com.example.shop;

import java.time.LocalDate;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;

class Shop {
    static class TransactionException extends RuntimeException {
        TransactionException(int id, Throwable cause) {
            super("transaction " + id + " rolled back", cause);
        }
    }

    record Connection(int id) implements AutoCloseable {
        public void close() {
            throw new IllegalStateException("connection " + id + " has an open transaction");
        }
    }

    final int id = Integer.parseInt(System.getenv("ID"));
    final String name = System.getenv("NAME");
    final Map<Integer, String> rows = Map.of();

    static void check(boolean ok, String why) {
        if (!ok) throw new IllegalArgumentException(why);
    }

    static void checkRange(int value, int max) {
        check(value <= max, value + " exceeds " + max);
    }

    String find(int key) {
        return Optional.ofNullable(rows.get(key)).orElseThrow();
    }

    void inTransaction(Runnable work) {
        try {
            work.run();
        } catch (RuntimeException cause) {
            throw new TransactionException(id, cause);
        }
    }

    void reserve() {
        checkRange(id, 500);
    }

    void discount() {
        checkRange(id, 100);
    }

    String customer() {
        return find(id).trim();
    }

    String product() {
        return find(id).toUpperCase();
    }

    int importStock() {
        try (var connection = new Connection(id)) {
            return Integer.parseInt(name);
        }
    }

    int exportStock() {
        try (var connection = new Connection(id)) {
            return rows.get(id).length();
        }
    }

    void schedule() {
        inTransaction(() -> LocalDate.parse(name));
    }

    void redeem() {
        inTransaction(() -> UUID.fromString(name));
    }

    int average(int[] totals, int count) {
        int total = totals[id];
        return total / count;
    }

    List<String> labels() {
        return List.of(name).stream().map(label -> label.substring(0, 20)).toList();
    }

    void addTag() {
        var tags = List.of("new");
        CompletableFuture.runAsync(() -> tags.add(name)).join();
    }
}
