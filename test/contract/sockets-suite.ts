// SPDX-License-Identifier: Apache-2.0
/** Contract tests for the `Network` interface, between two addresses of each IP family. */
import { test } from 'node:test'
import type { Bench, On } from './sockets-bench.ts'
import { bindings, datagrams } from './sockets-datagrams.ts'
import { connections, endings, pressure } from './sockets-streams.ts'

/** Fails a test with a hanging connection long before the kernel would give up. */
const LIMIT_MS = 20_000

/** Registers all socket contract tests for one implementation. `createFixture` is called once per test. */
export function socketsContract(name: string, open: () => Promise<Bench>): void {
  const on: On = (title, body) =>
    void test(`sockets (${name}): ${title}`, { timeout: LIMIT_MS }, async () => body(await open()))
  bindings(on)
  datagrams(on)
  connections(on)
  endings(on)
  pressure(on)
}
