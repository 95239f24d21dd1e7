// SPDX-License-Identifier: Apache-2.0
/**
 * Returns the Node flags and the environment with which a test starts a second test run, such as a `*-cases.ts` file in a
 * network namespace. The variable TEST_CASE selects cases of that run by a regular expression. `--test-name-pattern`
 * cannot do so, because it would skip the outer test, which has a different title.
 */
export function buildNestedTestRun(outerEnv: NodeJS.ProcessEnv = process.env): {
  flags: string[]
  env: NodeJS.ProcessEnv
} {
  // With NODE_TEST_CONTEXT, the inner test run would report to the outer one in Node's internal format.
  const { NODE_TEST_CONTEXT: _, TEST_CASE: pattern = '', ...env } = outerEnv
  return { flags: pattern === '' ? [] : [`--test-name-pattern=${pattern}`], env }
}
