// SPDX-License-Identifier: Apache-2.0
/**
 * Fails with advice unless a process without privileges can create the tests' namespaces. The smoke tests need that
 * even as root, because one of them runs the demo as an ordinary user would.
 */
import { canCreateUnprivilegedSandbox, explainUserNamespaces } from '../../test/framework/netns/sandbox.ts'

if (!(await canCreateUnprivilegedSandbox())) {
  process.stderr.write(`The smoke tests need unprivileged user namespaces, even as root.\n${explainUserNamespaces()}\n`)
  process.exitCode = 1
}
