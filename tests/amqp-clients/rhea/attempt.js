// Tries one operation and prints the result. A refusal prints its condition, description and info, with exit status 1.
// Usage: attempt.js OPERATION [ADDRESS [BYTES]]. AMQP_OPTIONS has further connection options as JSON.
const { connect } = require('./node.js');

const [operation, address, bytes] = process.argv.slice(2);
const connection = connect(JSON.parse(process.env.AMQP_OPTIONS ?? '{}'));
const message = { to: address, body: 'x'.repeat(bytes ?? 1) };

function done(text) {
  process.stdout.write(`${text}\n`);
  connection.close();
}

function refused({ condition, description, info }) {
  process.stdout.write(`${condition}: ${description} ${JSON.stringify(info ?? {})}\n`);
  process.exit(1);
}

function send(target) {
  const sender = connection.open_sender({ target });
  sender.once('sendable', () => sender.send(message));
  sender.on('accepted', () => done('accepted'));
}

function receive(source) {
  const receiver = connection.open_receiver({ source, credit_window: 0 });
  receiver.on('receiver_open', () => receiver.source?.address && done(receiver.source.address));
}

const operations = {
  open: (properties) => done(JSON.stringify({ ...properties, idle_time_out: connection.idle_time_out })),
  hold: () => process.stdout.write('open\n'),
  send: () => send({ address }),
  relay: () => send({}),
  receive: () => receive({ address }),
  browse: () => receive({ address, distribution_mode: 'copy' }),
  create: () => send({ dynamic: true }),
  temporary: () => receive({ dynamic: true }),
};

connection.on('connection_open', () => {
  const { properties } = connection;
  if (!properties['amqp:connection-establishment-failed']) operations[operation](properties);
});
connection.on('connection_error', (context) => refused(connection.error ?? context.error));
connection.on('sender_error', ({ sender }) => refused(sender.error));
connection.on('receiver_error', ({ receiver }) => refused(receiver.error));
connection.on('rejected', ({ delivery }) => refused(delivery.remote_state.error));
connection.on('disconnected', ({ error }) => refused({ condition: 'disconnected', description: error }));
