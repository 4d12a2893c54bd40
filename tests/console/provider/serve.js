// An OpenID provider on loopback, with a new signing key at each start. Any password is right.
// A user's role is the part of the name before the first dot. The client `batch` gets access tokens with the role auditor.
//
// Usage: node serve.js PORT CERTIFICATE KEY CLIENT_SECRET REDIRECT_URL
const { generateKeyPairSync, randomUUID } = require('node:crypto');
const { readFileSync } = require('node:fs');
const https = require('node:https');
const { Provider } = require('oidc-provider');

const [port, certificate, key, secret, redirect] = process.argv.slice(2);
const signing = generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' });

const provider = new Provider(`https://127.0.0.1:${port}`, {
  clients: [
    { client_id: 'ferrymq-console', client_secret: secret, redirect_uris: [redirect] },
    { client_id: 'batch', client_secret: 'batch', grant_types: ['client_credentials'], response_types: [] },
  ],
  jwks: { keys: [{ ...signing, kid: randomUUID() }] },
  claims: { openid: ['sub'], roles: ['roles'] },
  conformIdTokenClaims: false,
  pkce: { required: () => true },
  ttl: { IdToken: 5 },
  findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, roles: [sub.split('.')[0]] }) }),
  extraTokenClaims: () => ({ roles: ['auditor'] }),
  features: {
    clientCredentials: { enabled: true },
    resourceIndicators: {
      getResourceServerInfo: () => ({ scope: '', audience: 'ferrymq', accessTokenFormat: 'jwt' }),
    },
  },
});

const tls = { cert: readFileSync(certificate), key: readFileSync(key) };
https.createServer(tls, provider.callback()).listen(Number(port), '127.0.0.1');
