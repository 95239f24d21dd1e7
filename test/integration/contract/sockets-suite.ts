// SPDX-License-Identifier: Apache-2.0
/** Contract tests for the `Network` interface, between two addresses of each IP family. */
import { test } from 'node:test'
import { defineBindTests, defineDatagramTests } from './sockets-datagram-suite.ts'
import type { DefineSocketsTest, SocketsFixture } from './sockets-fixture.ts'
import { defineBackpressureTests, defineCloseTests, defineConnectTests } from './sockets-stream-suite.ts'

/** Fails a test with a hanging connection long before the kernel would give up. */
const TIMEOUT_MS = 20_000

/** Registers all socket contract tests for one implementation. `createFixture` is called once per test. */
export function defineSocketsTests(name: string, createFixture: () => Promise<SocketsFixture>): void {
  const defineTest: DefineSocketsTest = (title, body) =>
    void test(`the UDP and TCP sockets (${name}) meet the contract: ${title}`, { timeout: TIMEOUT_MS }, async () =>
      body(await createFixture()),
    )
  defineBindTests(defineTest)
  defineDatagramTests(defineTest)
  defineConnectTests(defineTest)
  defineCloseTests(defineTest)
  defineBackpressureTests(defineTest)
}
