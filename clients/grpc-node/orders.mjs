import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import grpc from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';

const [mode, address, queue] = process.argv.slice(2);
const schema = '../../proto/ferrymq/queues/v1';
const { Queues } = grpc.loadPackageDefinition(loadSync(`${schema}/queues.proto`, { defaults: true })).ferrymq.queues.v1;
const files = ['CA', 'KEY', 'CERT'].map((name) => readFileSync(process.env[`FERRYMQ_${name}`]));
const retries = { 'grpc.service_config': readFileSync(`${schema}/service-config.json`, 'utf8') };
const queues = new Queues(address, grpc.credentials.createSsl(...files), retries);
const metadata = new grpc.Metadata({ waitForReady: true });
metadata.set('ferrymq-channel', 'APP.SVRCONN');
const call = (method, request) => promisify(queues[method]).call(queues, request, metadata);

if (mode === 'send') {
  for await (const order of createInterface(process.stdin)) {
    const message = { data: Buffer.from(order), isText: true, replyToQueue: 'SHIPMENTS' };
    await call('Send', { sendId: randomUUID(), queue, message });
    console.log('sent', order);
  }
}
while (mode === 'work') {
  const { message, messageId, receipt } = await call('Receive', { queue, leaseMs: 10_000 });
  const order = message?.data.toString();
  if (order === 'teapot') {
    await call('Nack', { receipt, cause: 'no teapots' });
  } else if (receipt) {
    const reply = { data: Buffer.from(`shipped ${order}`), isText: true, correlationId: messageId };
    try {
      await call('Ack', { receipt, replies: [{ queue: message.replyToQueue, message: reply }] });
      console.log('shipped', order);
    } catch (error) {
      if (error.code !== grpc.status.ABORTED) throw error; // ABORTED: the order comes again.
    }
  }
}
