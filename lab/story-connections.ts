// SPDX-License-Identifier: Apache-2.0
/** Connection forwarding steps of the demo: a download continues after its address moves to another node. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { apply } from './manifests.ts'
import { announcerOf, answererOf } from './observe.ts'
import type { Tell } from './play.ts'
import { BASICS, nodeOf, type Stage } from './stage.ts'
import { notObserved } from './wait.ts'

/**
 * Exceeds what a server sends without an acknowledgement, so receiving this much proves that the connection is alive.
 */
const MORE_BYTES = 400_000

/** Starts or continues the download `name` from the address, and returns its formatted size so far. */
export async function download({ client }: Stage, address: string, name: string): Promise<string> {
  const answer = await client.download(`http://${address}/download/${name}`, MORE_BYTES)
  if (answer.ok) return `${(Number(answer.body) / 1e6).toFixed(1)} MB`
  throw notObserved(`The download from ${address} broke: ${answer.reason}. Look at the logs connections-node-*.log.`)
}

/** Drains the announcing node during a download, verifies that the download continues, and then undoes the drain. */
export async function drainUnderDownload(stage: Stage, address: string, tell: Tell): Promise<string> {
  const before = await answererOf(stage, address)
  const owner = nodeOf(stage, before)
  tell(`client: has ${await download(stage, address, 'second')} of a second download, which began at ${owner}`)
  const machines = join(BASICS, 'machines.yaml')
  const drained = join(stage.directory, 'machines.yaml')
  writeFileSync(
    drained,
    readFileSync(machines, 'utf8').replace(`name: ${owner}\n`, '$&  annotations: { metallb.io/drain: demo }\n'),
  )
  apply(drained, stage.manifests)
  tell(`applied: the annotation metallb.io/drain on ${owner}`)
  let mac = before
  while (mac === before) mac = await announcerOf(stage, address, stage.neighbors.mark())
  const heir = nodeOf(stage, mac)
  tell(`client: sends to ${heir} now, and the download goes on: ${await download(stage, address, 'second')}`)
  apply(machines, stage.manifests)
  return `${owner} is drained; ${heir} passes its packets on`
}
