// The node under test, as the environment describes it; see tests/src/amqp.rs.
const { execFileSync } = require('node:child_process');
const { readFileSync } = require('node:fs');
const rhea = require('rhea');

const { env } = process;

function connect(further = {}) {
  const { hostname, port } = new URL(env.AMQP_URL);
  const options = { host: hostname, port, reconnect: false, username: env.AMQP_USER, password: env.AMQP_PASSWORD };
  if (env.AMQP_CA) {
    // An IP address is not a valid server name, so the certificate is checked against `host`.
    Object.assign(options, { transport: 'tls', servername: '', ca: readFileSync(env.AMQP_CA) });
  }
  if (env.AMQP_CERT) {
    Object.assign(options, { cert: readFileSync(env.AMQP_CERT), key: readFileSync(env.AMQP_KEY) });
  }
  return rhea.create_container().connect({ ...options, ...further });
}

/** Runs the command line as an administrator, and returns its output. It must succeed. */
const ferrymq = (...words) => execFileSync(env.FERRYMQ_BIN, words, { encoding: 'utf8' });

const mqsc = (...commands) => ferrymq('mqsc', ...commands.map((command) => `--execute=${command}`));

module.exports = { connect, ferrymq, mqsc };
