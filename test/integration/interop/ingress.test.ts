// SPDX-License-Identifier: Apache-2.0
/** Tests GlobalService health checks against nginx configured like an Ingress. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { after, test } from 'node:test'
import { MemberHealthProber } from '../../../src/features/fleet/fleet-controller/probing/health-prober.ts'
import { parseGlobalService } from '../../../src/features/fleet/policy/parse-global-service.ts'
import { systemClock } from '../../../src/lib/clock.ts'
import { createSelfSignedCertificate } from '../../../src/lib/x509.ts'
import { buildGlobalService } from '../../framework/builders/model/kube-objects.ts'
import { LoggedProcess } from '../../framework/netns/logged-process.ts'
import { pollUntil } from '../../framework/netns/poll.ts'

const TEMP_PATH_DIRECTIVES = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((use) => `${use}_temp_path /run;`)
/**
 * Port 443 rejects TLS handshakes without a known SNI name. Port 8443 accepts any and routes by the `Host` header only.
 */
const NGINX_CONFIG = `
daemon off; master_process off; user root; pid /run/nginx.pid; error_log stderr notice;
events {}
http {
  access_log off; ${TEMP_PATH_DIRECTIVES.join(' ')}
  ssl_certificate /run/tls.pem; ssl_certificate_key /run/tls.pem; ssl_protocols TLSv1.2 TLSv1.3;
  server { listen 443 ssl default_server; ssl_reject_handshake on; }
  server { listen 80 default_server; listen 8443 ssl default_server; return 404; }
  server { listen 80; listen 443 ssl; listen 8443 ssl; listen [::1]:443 ssl; server_name shop.example.com;
    location = /health { return 200; } location / { return 403; } }
  server { listen 443 ssl; server_name ill.example.com; return 503; }
  server { listen 80; server_name ill.example.com; return 308 https://$host$request_uri; }
}`

// The certificate is self-signed, has the wrong name and has expired.
const names = { commonName: 'other', dnsNames: ['other.example.com'] }
const { cert, key } = await createSelfSignedCertificate(names, { notBeforeMs: 0, notAfterMs: 1000 })
writeFileSync('/run/tls.pem', cert + key)
writeFileSync('/run/nginx.conf', NGINX_CONFIG)
const nginx = new LoggedProcess({ name: 'nginx', command: ['nginx', '-e', 'stderr', '-c', '/run/nginx.conf'] }, '/run')
after(() => nginx.signal('SIGKILL'))
await nginx.waitForLog('getrlimit') // This is the last line that nginx logs at startup.

const SHOP = { host: 'shop.example.com' }
const HTTPS = { scheme: 'HTTPS' }
const UNKNOWN_NAME = 'the server rejects TLS for this host name, or without a host name'

/** `why` is the expected failure reason, or an empty string if the cluster is up. */
const CASES: readonly Readonly<{ name: string; http: object; endpoint: string; reason: string }>[] = [
  {
    name: 'an HTTP health check without a host fails on the default backend',
    http: {},
    endpoint: '127.0.0.1:80',
    reason: 'HTTP status 404',
  },
  { name: 'an HTTP health check with a host passes', http: SHOP, endpoint: '127.0.0.1:80', reason: '' },
  {
    name: 'an HTTP health check fails on a redirect',
    http: { host: 'ill.example.com' },
    endpoint: '127.0.0.1:80',
    reason: 'HTTP status 308',
  },
  {
    name: 'an HTTPS health check sends its host as SNI and passes',
    http: { ...HTTPS, ...SHOP },
    endpoint: '127.0.0.1:443',
    reason: '',
  },
  { name: 'an HTTPS health check passes over IPv6', http: { ...HTTPS, ...SHOP }, endpoint: '[::1]:443', reason: '' },
  {
    name: 'an HTTPS health check fails on a 503',
    http: { ...HTTPS, host: 'ill.example.com' },
    endpoint: '127.0.0.1:443',
    reason: 'HTTP status 503',
  },
  {
    name: 'an HTTPS health check requests the configured path',
    http: { ...HTTPS, ...SHOP, path: '/' },
    endpoint: '127.0.0.1:443',
    reason: 'HTTP status 403',
  },
  {
    name: 'an HTTPS health check fails for an unknown host',
    http: { ...HTTPS, host: 'no.example.com' },
    endpoint: '127.0.0.1:443',
    reason: UNKNOWN_NAME,
  },
  {
    name: 'an HTTPS health check without a host fails if SNI is required',
    http: HTTPS,
    endpoint: '127.0.0.1:443',
    reason: UNKNOWN_NAME,
  },
  {
    name: 'an HTTPS health check without a host fails on the default backend',
    http: HTTPS,
    endpoint: '127.0.0.1:8443',
    reason: 'HTTP status 404',
  },
  {
    name: 'an HTTPS health check with an IP address as host reaches the default backend',
    http: { ...HTTPS, host: '192.0.2.1' },
    endpoint: '127.0.0.1:8443',
    reason: 'HTTP status 404',
  },
  {
    name: 'an HTTPS health check fails on a plain HTTP port',
    http: { ...HTTPS, ...SHOP },
    endpoint: '127.0.0.1:80',
    reason: 'the response is not TLS',
  },
  {
    name: 'an HTTP health check fails on an HTTPS port',
    http: SHOP,
    endpoint: '127.0.0.1:443',
    reason: 'HTTP status 400',
  },
  {
    name: 'an HTTPS health check fails on a closed port',
    http: HTTPS,
    endpoint: '127.0.0.1:444',
    reason: 'connection refused',
  },
]
for (const { name, http, endpoint, reason } of CASES) {
  test(name, async (context) => {
    const healthCheck = { http: { path: '/health', ...http }, timeout: '10s', successThreshold: 1, failureThreshold: 1 }
    const parsed = parseGlobalService(buildGlobalService('shop', { healthCheck }))
    assert.ok(parsed.ok && parsed.service.healthCheck)
    const prober = new MemberHealthProber({ clock: systemClock, random: () => 0, onChange: () => {} })
    context.after(() => prober.close())
    prober.set(
      new Map([
        ['a', { check: { ...parsed.service.healthCheck, intervalMs: 50 }, probeAddresses: [endpoint], tenant: '' }],
      ]),
    )
    const getResult = () => (prober.getHistory('a')?.health === 'unknown' ? undefined : prober.getHistory('a'))
    const result = await pollUntil(getResult, () => `the probe did not finish. ${nginx.describe()}`)
    assert.deepEqual([result.health, result.reason], [reason === '' ? 'up' : 'down', reason])
  })
}
