// An OpenID Connect provider for tests, with the users and the POST /rotate of ../main.go. It offers only the code flow, and
// puts only requested claims into an ID token. It runs behind a TLS proxy, and prints its own address.
//
// Usage: node main.js ISSUER PAGE
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import Provider from 'oidc-provider';

const [issuer, page] = process.argv.slice(2);
const client = (id, address) => ({ client_id: id, redirect_uris: [address], token_endpoint_auth_method: 'none' });

function newProvider() {
  const key = generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' });
  const made = new Provider(issuer, {
    clients: [client('redflag', 'http://localhost:7423/signed-in'), client('redflag-viewer', page)],
    clientBasedCORS: (_, origin) => origin === new URL(page).origin,
    responseTypes: ['code'],
    jwks: { keys: [key] },
    cookies: { keys: [randomUUID()] },
    claims: { openid: ['sub'], profile: ['preferred_username', 'groups'], email: ['email', 'email_verified'] },
    features: { claimsParameter: { enabled: true }, devInteractions: { enabled: false } },
    findAccount(_, id) {
      const [name, group] = id.split('@');
      return { accountId: id, claims: () => ({ sub: id, preferred_username: name, groups: ['staff', group] }) };
    },
  });
  made.proxy = true;
  return made;
}

let provider = newProvider();

const form = `<!doctype html><title>Login</title><form method="post">
<label for="u">Username</label><input id="u" name="username">
<label for="p">Password</label><input id="p" name="password" type="password"><button>Login</button></form>`;

async function logIn(req, res) {
  const typed = new URLSearchParams(await text(req));
  if (typed.get('password') !== 'secret') return res.setHeader('Content-Type', 'text/html').end(form);
  const { params } = await provider.interactionDetails(req, res);
  const accountId = typed.get('username');
  const grant = new provider.Grant({ accountId, clientId: params.client_id });
  grant.addOIDCScope(params.scope);
  grant.addOIDCClaims(Object.keys(JSON.parse(params.claims ?? '{}').id_token ?? {}));
  return provider.interactionFinished(req, res, { login: { accountId }, consent: { grantId: await grant.save() } });
}

const server = createServer((req, res) => {
  // Several people share the test's browser, so the provider remembers nobody.
  req.headers.cookie = (req.headers.cookie ?? '').split('; ').filter((c) => !c.startsWith('_session')).join('; ');
  if (req.url.startsWith('/interaction/')) return logIn(req, res);
  if (req.url === '/rotate') provider = newProvider();
  if (req.url === '/rotate' || req.url === '/favicon.ico') return res.end();
  return provider.callback()(req, res);
});
server.listen(0, '127.0.0.1', () => console.log(`http://127.0.0.1:${server.address().port}`));
