// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSecureContext } from 'node:tls'
import { parseTlsFlags, type TlsFlags, type TlsSettings } from './tls-settings.ts'

const DEFAULT_FLAGS: TlsFlags = { minVersion: '', cipherSuites: [], curves: [] }
const TLS13 = 'TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256'

const VALID_CASES: Readonly<{ name: string; flags: Partial<TlsFlags>; settings: TlsSettings; warnings?: string[] }>[] =
  [
    { name: 'parseTlsFlags defaults to TLS 1.3', flags: {}, settings: { minVersion: 'TLSv1.3' } },
    {
      name: 'parseTlsFlags accepts VersionTLS13',
      flags: { minVersion: 'VersionTLS13' },
      settings: { minVersion: 'TLSv1.3' },
    },
    {
      name: 'parseTlsFlags accepts VersionTLS12',
      flags: { minVersion: 'VersionTLS12' },
      settings: { minVersion: 'TLSv1.2' },
    },
    {
      name: 'parseTlsFlags translates cipher suites and always includes those of TLS 1.3',
      flags: {
        minVersion: 'VersionTLS12',
        cipherSuites: [
          'TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256',
          'TLS_AES_256_GCM_SHA384',
          'TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305',
          'TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256',
        ],
      },
      settings: { minVersion: 'TLSv1.2', ciphers: `${TLS13}:ECDHE-RSA-AES128-GCM-SHA256:ECDHE-RSA-CHACHA20-POLY1305` },
    },
    {
      name: 'parseTlsFlags translates curve IDs in order',
      flags: { curves: ['29', '23', '24', '25', '4588', '4587', '4589'] },
      settings: {
        minVersion: 'TLSv1.3',
        ecdhCurve: 'X25519:P-256:P-384:P-521:X25519MLKEM768:SecP256r1MLKEM768:SecP384r1MLKEM1024',
      },
    },
    {
      name: 'parseTlsFlags accepts cipher suites with TLS 1.3, and warns that they have no effect',
      flags: { cipherSuites: ['TLS_RSA_WITH_AES_128_CBC_SHA'] },
      settings: { minVersion: 'TLSv1.3', ciphers: `${TLS13}:AES128-SHA` },
      warnings: ['--tls-cipher-suites has no effect, because it applies only to TLS 1.2, and the minimum is TLS 1.3'],
    },
    {
      name: 'parseTlsFlags leaves out an obsolete cipher suite, with a warning',
      flags: {
        minVersion: 'VersionTLS12',
        cipherSuites: ['TLS_RSA_WITH_3DES_EDE_CBC_SHA', 'TLS_RSA_WITH_AES_128_CBC_SHA'],
      },
      settings: { minVersion: 'TLSv1.2', ciphers: `${TLS13}:AES128-SHA` },
      warnings: ['--tls-cipher-suites has obsolete suites, which are not offered: TLS_RSA_WITH_3DES_EDE_CBC_SHA'],
    },
    ...['VersionTLS10', 'VersionTLS11'].map((minVersion) => ({
      name: `parseTlsFlags raises ${minVersion} to TLS 1.2, with a warning`,
      flags: { minVersion },
      settings: { minVersion: 'TLSv1.2' } as const,
      warnings: [`--tls-min-version=${minVersion} is obsolete, so the minimum is TLS 1.2`],
    })),
  ]
for (const { name, flags, settings, warnings = [] } of VALID_CASES) {
  test(name, () => {
    assert.deepEqual(parseTlsFlags({ ...DEFAULT_FLAGS, ...flags }), { ok: true, settings, warnings })
    createSecureContext(settings) // Throws for a name that OpenSSL does not know.
  })
}

const INVALID_CASES: Readonly<{ name: string; flags: Partial<TlsFlags>; message: RegExp }>[] = [
  {
    name: 'a version that does not use Go’s name',
    flags: { minVersion: '1.2' },
    message: /^invalid value "1\.2" for --tls-min-version/,
  },
  {
    name: 'an OpenSSL cipher suite name',
    flags: { minVersion: 'VersionTLS12', cipherSuites: ['AES128-SHA'] },
    message: /^--tls-cipher-suites has unsupported suites AES128-SHA; supported suites: TLS_RSA_WITH_AES_128_CBC_SHA, /,
  },
  {
    name: 'a curve name instead of an ID',
    flags: { curves: ['X25519'] },
    message: /^--tls-curve-preferences has "X25519", which is not a number from 1 to/,
  },
  { name: 'curve ID 0', flags: { curves: ['0'] }, message: /^--tls-curve-preferences has "0"/ },
  { name: 'a curve ID above 16 bits', flags: { curves: ['65536'] }, message: /^--tls-curve-preferences has "65536"/ },
  { name: 'a negative curve ID', flags: { curves: ['-1'] }, message: /^--tls-curve-preferences has "-1"/ },
  {
    name: 'an unsupported curve',
    flags: { curves: ['30'] },
    message: /^--tls-curve-preferences has the unsupported curve 30; supported curves: 23 \(P-256\), /,
  },
  {
    name: 'a duplicate curve',
    flags: { curves: ['23', '29', '23'] },
    message: /^--tls-curve-preferences has 23 \(P-256\) twice$/,
  },
]
for (const { name, flags, message } of INVALID_CASES) {
  test(`parseTlsFlags rejects TLS command-line flags that specify ${name}`, () => {
    const result = parseTlsFlags({ ...DEFAULT_FLAGS, ...flags })
    assert.match(result.ok ? 'ok' : result.message, message)
  })
}
