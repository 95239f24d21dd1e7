// SPDX-License-Identifier: Apache-2.0
/** Makes the veth pairs of a test network compute and verify checksums. */
import { run } from './run-command.ts'

const DISABLE_OFFLOAD = `links=$(ip -brief link show type veth)
echo "$links" | while IFS='@ ' read -r link _; do
  if [ -n "$link" ]; then ethtool --offload "$link" tx off rx off; fi
done`

/**
 * Turns off checksum offload on the veth interfaces of the named network namespaces. By default, it does so in this
 * process's namespace and in all named ones. Call it once the last veth pair exists. Throws an `OperationalError` if
 * `ethtool` is missing.
 *
 * With offload, the sender leaves a TCP or UDP checksum to the veth, which never computes it, and the receiver trusts
 * the packet. A rule that rewrites a header could then corrupt the checksum unnoticed. VLANs, bonds and bridges need no
 * change, because the kernel computes the checksum when the packet reaches the veth below them.
 *
 * This also turns off TCP segmentation offload, so benchmarks and demos must not call it.
 */
export async function disableChecksumOffload(hosts?: readonly string[]): Promise<void> {
  const command = ['sh', '-ec', DISABLE_OFFLOAD]
  if (hosts === undefined) await run(command)

  // `ip -all netns exec` would hide a failure.
  for (const host of hosts ?? (await listNamespaces())) await run(['ip', 'netns', 'exec', host, ...command])
}

async function listNamespaces(): Promise<readonly string[]> {
  return (await run(['ip', 'netns', 'list'])).match(/^\S+/gm) ?? []
}
