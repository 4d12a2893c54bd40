const assert = require('node:assert/strict');
const { randomUUID } = require('node:crypto');
const { on, once } = require('node:events');
const test = require('node:test');
const rhea = require('rhea');

const { connect, ferrymq, mqsc } = require('./node');

const patience = () => ({ signal: AbortSignal.timeout(60_000) });
const next = async (emitter, event) => (await once(emitter, event, patience()))[0];

/** A case with a connection and a queue of its own. */
function withQueue(name, run) {
  test(name, async () => {
    const queue = `T${randomUUID().slice(0, 8).toUpperCase()}`;
    mqsc(`DEFINE QLOCAL(${queue}.BACKOUT)`, `DEFINE QLOCAL(${queue}) MAXDEPTH(10000) BOTHRESH(5) BOQNAME(${queue}.BACKOUT)`);
    const connection = connect();
    try {
      await run(connection, queue);
    } finally {
      connection.close();
      await next(connection, 'connection_close');
    }
  });
}

async function send(connection, target, ...messages) {
  const sender = connection.open_sender(target);
  await next(sender, 'sendable');
  for (const message of messages) {
    sender.send(message);
    await next(sender, 'accepted');
  }
}

withQueue('bodies, ids and properties survive', async (connection, queue) => {
  const receiver = connection.open_receiver({ source: queue, credit_window: 0 });
  const large = rhea.message.data_section(Buffer.alloc(700_000, 1));
  for (const body of ['text', { a: [1, { b: null }] }, Buffer.from('raw'), large]) {
    const sent = { body, message_id: 7, correlation_id: 'c', application_properties: { n: 1, 'a-b': -2, when: new Date(5) } };
    await send(connection, queue, sent);
    receiver.add_credit(1);
    const { message } = await next(receiver, 'message');
    for (const field in sent) assert.deepEqual(message[field], sent[field], field);
  }
});

withQueue('more messages than the session window arrive in order', async (connection, queue) => {
  const count = 5000;
  let [sent, received] = [0, 0];
  const sender = connection.open_sender(queue);
  sender.on('sendable', () => {
    while (sender.sendable() && sent < count) sender.send({ body: sent++ });
  });
  for await (const [{ message }] of on(connection.open_receiver(queue), 'message', patience())) {
    assert.equal(message.body, received);
    if (++received === count) break;
  }
});

withQueue('a selector compares an unsigned property', async (connection, queue) => {
  await send(connection, queue, ...[1, 2].map((n) => ({ body: n, application_properties: { n } })));
  const receiver = connection.open_receiver({ source: { address: queue, filter: rhea.filter.selector('n = 2') } });
  assert.equal((await next(receiver, 'message')).message.body, 2);
});

withQueue('a failed message returns, and a rejected one is dead-lettered', async (connection, queue) => {
  await send(connection, queue, { body: 'a' });
  const receiver = connection.open_receiver({ source: queue, autoaccept: false });
  (await next(receiver, 'message')).delivery.modified({ delivery_failed: true });
  const again = await next(receiver, 'message');
  assert.equal(again.message.delivery_count, 1);
  again.delivery.reject({ condition: 'app:invalid', description: 'no such account' });
  const { message } = await next(connection.open_receiver(`${queue}.BACKOUT`), 'message');
  assert.match(message.application_properties.JMS_FerryMQ_DeadLetterCause, /no such account/);
});

withQueue('a native server answers to a dynamic receiver', async (connection, queue) => {
  const replies = connection.open_receiver({ source: { dynamic: true } });
  await next(replies, 'receiver_open');
  await send(connection, {}, { to: queue, reply_to: replies.source.address, message_id: 'request-1', body: 'ping' });
  ferrymq('reply', queue, '--text', 'pong', '--count', '1');
  const { message } = await next(replies, 'message');
  assert.deepEqual([message.body, message.correlation_id], ['pong', 'request-1']);
});

withQueue('an unknown queue is not found', async (connection) => {
  const { sender } = await next(connection.open_sender('MISSING'), 'sender_error');
  assert.equal(sender.error.condition, 'amqp:not-found');
});
