// Runs while large puts wait. One session forwards a message from FORWARD to SENT, and acknowledges it without waiting for the send.
// Another session then acknowledges a message. When that is confirmed, this prints the state of the first session.
const { once } = require('node:events');
const rhea = require('rhea');
const { connect } = require('./node.js');

async function receive(connection) {
  const session = connection.create_session();
  session.begin();
  const receiver = session.open_receiver({ source: 'FORWARD', autoaccept: false, credit_window: 0, rcv_settle_mode: 1 });
  receiver.add_credit(1);
  const [{ delivery }] = await once(receiver, 'message');
  const acknowledge = () => delivery.update(false, rhea.message.accepted().described());
  return { session, receiver, delivery, acknowledge };
}

async function main() {
  const connection = connect({});
  const forwarder = await receive(connection);
  const independent = await receive(connection);
  const sender = forwarder.session.open_sender('SENT');
  await once(sender, 'sendable');
  const send = sender.send({ durable: true, body: 'x'.repeat(1_000_000) });
  forwarder.acknowledge();
  independent.acknowledge();
  await once(independent.receiver, 'settled');
  const state = (delivery) => (delivery.remote_settled ? 'answered' : 'waits');
  process.stdout.write(`send ${state(send)}, acknowledgement ${state(forwarder.delivery)}`, () => process.exit(0));
}

main();
