// SPDX-License-Identifier: Apache-2.0
/** Health checks of a GlobalService against an nginx that is set up as an Ingress. ingress.test.ts runs this in a sandbox. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { after, test } from 'node:test'
import { Program } from '../../lab/program.ts'
import { settleIn } from '../../lab/sandbox.ts'
import { until } from '../../lab/wait.ts'
import { parseGlobalService } from '../../src/fleet/parse-global-service.ts'
import { makeCertificate } from '../../src/lib/certificate.ts'
import { systemClock } from '../../src/lib/clock.ts'
import { Prober } from '../../src/programs/fleet/probing/prober.ts'
import { globalService } from '../model/objects.ts'

const TEMPORARY = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((use) => `${use}_temp_path /run;`)
/** Port 443 refuses TLS without a known name in SNI. Port 8443 takes any, and only looks at the field `Host`. */
const CONFIGURATION = `
daemon off; master_process off; user root; pid /run/nginx.pid; error_log stderr notice;
events {}
http {
  access_log off; ${TEMPORARY.join(' ')}
  ssl_certificate /run/tls.pem; ssl_certificate_key /run/tls.pem; ssl_protocols TLSv1.2 TLSv1.3;
  server { listen 443 ssl default_server; ssl_reject_handshake on; }
  server { listen 80 default_server; listen 8443 ssl default_server; return 404; }
  server { listen 80; listen 443 ssl; listen 8443 ssl; listen [::1]:443 ssl; server_name shop.example.com;
    location = /health { return 200; } location / { return 403; } }
  server { listen 443 ssl; server_name ill.example.com; return 503; }
  server { listen 80; server_name ill.example.com; return 308 https://$host$request_uri; }
}`

await settleIn()
process.channel?.unref() // the launcher may wait for us, not we for it
// Nobody has signed it, it is for another name, and it has expired.
const names = { commonName: 'other', dnsNames: ['other.example.com'] }
const { cert, key } = await makeCertificate(names, { notBeforeMs: 0, notAfterMs: 1000 })
writeFileSync('/run/tls.pem', cert + key)
writeFileSync('/run/nginx.conf', CONFIGURATION)
const nginx = new Program({ name: 'nginx', command: ['nginx', '-e', 'stderr', '-c', '/run/nginx.conf'] }, '/run')
after(() => nginx.signal('SIGKILL'))
await nginx.said('getrlimit') // the last line of its start

const SHOP = { host: 'shop.example.com' }
const HTTPS = { scheme: 'HTTPS' }
const UNKNOWN_NAME = 'the server refuses TLS for this host name, or without one'

/** `why` is '' if the cluster is up. */
const CASES: readonly (readonly [name: string, http: object, place: string, why: string])[] = [
  ['HTTP without a host', {}, '127.0.0.1:80', 'the answer has status 404'],
  ['HTTP with a host', SHOP, '127.0.0.1:80', ''],
  ['HTTP that is redirected', { host: 'ill.example.com' }, '127.0.0.1:80', 'the answer has status 308'],
  ['HTTPS with a host, which SNI names', { ...HTTPS, ...SHOP }, '127.0.0.1:443', ''],
  ['HTTPS by IPv6', { ...HTTPS, ...SHOP }, '[::1]:443', ''],
  ['HTTPS of a host that fails', { ...HTTPS, host: 'ill.example.com' }, '127.0.0.1:443', 'the answer has status 503'],
  ['HTTPS of another path', { ...HTTPS, ...SHOP, path: '/' }, '127.0.0.1:443', 'the answer has status 403'],
  ['HTTPS of an unknown host', { ...HTTPS, host: 'no.example.com' }, '127.0.0.1:443', UNKNOWN_NAME],
  ['HTTPS without a host, where SNI is needed', HTTPS, '127.0.0.1:443', UNKNOWN_NAME],
  ['HTTPS without a host', HTTPS, '127.0.0.1:8443', 'the answer has status 404'],
  ['HTTPS with an address as host', { ...HTTPS, host: '192.0.2.1' }, '127.0.0.1:8443', 'the answer has status 404'],
  ['HTTPS to a port for HTTP', { ...HTTPS, ...SHOP }, '127.0.0.1:80', 'the answer is not TLS'],
  ['HTTP to a port for HTTPS', SHOP, '127.0.0.1:443', 'the answer has status 400'],
  ['HTTPS to a closed port', HTTPS, '127.0.0.1:444', 'nobody listens there'],
]
for (const [name, http, place, why] of CASES) {
  test(name, async (context) => {
    const healthCheck = { http: { path: '/health', ...http }, timeout: '10s', passes: 1, fails: 1 }
    const parsed = parseGlobalService(globalService('shop', { healthCheck }))
    assert.ok(parsed.ok && parsed.service.healthCheck)
    const prober = new Prober({ clock: systemClock, random: () => 0, onChange: () => {} })
    context.after(() => prober.close())
    prober.set(
      new Map([['a', { check: { ...parsed.service.healthCheck, intervalMs: 50 }, places: [place], tenant: '' }]]),
    )
    const judged = () => (prober.sighting('a')?.health === 'unknown' ? undefined : prober.sighting('a'))
    const seen = await until(judged, () => `the probe does not end. ${nginx.describe()}`)
    assert.deepEqual([seen.health, seen.why], [why === '' ? 'up' : 'down', why])
  })
}
