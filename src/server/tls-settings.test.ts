// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSecureContext } from 'node:tls'
import { parseTlsFlags, type TlsFlags, type TlsSettings } from './tls-settings.ts'

const DEFAULT_FLAGS: TlsFlags = { minVersion: '', cipherSuites: [], curves: [] }
const TLS13 = 'TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256'

const VALID_CASES: [string, Partial<TlsFlags>, TlsSettings][] = [
  ['parseTlsFlags defaults to TLS 1.3', {}, { minVersion: 'TLSv1.3' }],
  ['parseTlsFlags accepts VersionTLS13', { minVersion: 'VersionTLS13' }, { minVersion: 'TLSv1.3' }],
  ['parseTlsFlags accepts VersionTLS12', { minVersion: 'VersionTLS12' }, { minVersion: 'TLSv1.2' }],
  [
    'parseTlsFlags translates cipher suites and always includes those of TLS 1.3',
    {
      minVersion: 'VersionTLS12',
      cipherSuites: [
        'TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256',
        'TLS_AES_256_GCM_SHA384',
        'TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305',
        'TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256',
      ],
    },
    { minVersion: 'TLSv1.2', ciphers: `${TLS13}:ECDHE-RSA-AES128-GCM-SHA256:ECDHE-RSA-CHACHA20-POLY1305` },
  ],
  [
    'parseTlsFlags translates curve IDs in order',
    { curves: ['29', '23', '24', '25', '4588', '4587', '4589'] },
    {
      minVersion: 'TLSv1.3',
      ecdhCurve: 'X25519:P-256:P-384:P-521:X25519MLKEM768:SecP256r1MLKEM768:SecP384r1MLKEM1024',
    },
  ],
]
for (const [name, flags, settings] of VALID_CASES) {
  test(name, () => {
    assert.deepEqual(parseTlsFlags({ ...DEFAULT_FLAGS, ...flags }), { ok: true, settings })
    createSecureContext(settings) // Throws for a name that OpenSSL does not know.
  })
}

const INVALID_CASES: [string, Partial<TlsFlags>, RegExp][] = [
  ['TLS 1.1', { minVersion: 'VersionTLS11' }, /^invalid value "VersionTLS11" for --tls-min-version: expected/],
  ['a version that does not use Go’s name', { minVersion: '1.2' }, /^invalid value "1\.2" for --tls-min-version/],
  [
    'cipher suites without --tls-min-version=VersionTLS12',
    { cipherSuites: ['TLS_RSA_WITH_AES_128_CBC_SHA'] },
    /^--tls-cipher-suites applies to TLS 1\.2 only: .*--tls-min-version=VersionTLS12$/,
  ],
  [
    'cipher suites with TLS 1.3',
    { minVersion: 'VersionTLS13', cipherSuites: ['TLS_AES_128_GCM_SHA256'] },
    /^--tls-cipher-suites applies to TLS 1\.2 only/,
  ],
  [
    'an OpenSSL cipher suite name',
    { minVersion: 'VersionTLS12', cipherSuites: ['AES128-SHA'] },
    /^--tls-cipher-suites has unsupported suites AES128-SHA; supported suites: TLS_RSA_WITH_AES_128_CBC_SHA, /,
  ],
  [
    'an insecure 3DES cipher suite',
    { minVersion: 'VersionTLS12', cipherSuites: ['TLS_RSA_WITH_3DES_EDE_CBC_SHA'] },
    /^--tls-cipher-suites has unsupported suites TLS_RSA_WITH_3DES_EDE_CBC_SHA; supported/,
  ],
  [
    'a curve name instead of an ID',
    { curves: ['X25519'] },
    /^--tls-curve-preferences has "X25519", which is not a number from 1 to/,
  ],
  ['curve ID 0', { curves: ['0'] }, /^--tls-curve-preferences has "0"/],
  ['a curve ID above 16 bits', { curves: ['65536'] }, /^--tls-curve-preferences has "65536"/],
  ['a negative curve ID', { curves: ['-1'] }, /^--tls-curve-preferences has "-1"/],
  [
    'an unsupported curve',
    { curves: ['30'] },
    /^--tls-curve-preferences has the unsupported curve 30; supported curves: 23 \(P-256\), /,
  ],
  ['a duplicate curve', { curves: ['23', '29', '23'] }, /^--tls-curve-preferences has 23 \(P-256\) twice$/],
]
for (const [name, flags, message] of INVALID_CASES) {
  test(`parseTlsFlags rejects ${name}`, () => {
    const result = parseTlsFlags({ ...DEFAULT_FLAGS, ...flags })
    assert.match(result.ok ? 'ok' : result.message, message)
  })
}
