// SPDX-License-Identifier: Apache-2.0
import { readFileSync } from 'node:fs'

/** A ServiceAccount's token, and the cluster's certificate authorities in PEM. */
export type ProbeCredentials = Readonly<{ token: string; ca: string }>

const SERVICE_ACCOUNT_DIR = '/var/run/secrets/kubernetes.io/serviceaccount'

/** Reads the files that the kubelet projects and rotates. Returns null if one is unusable or, as in a static Pod, missing. */
export function readProbeCredentials(directory = SERVICE_ACCOUNT_DIR): ProbeCredentials | null {
  try {
    const token = readFileSync(`${directory}/token`, 'utf8').trim()
    const ca = readFileSync(`${directory}/ca.crt`, 'utf8')

    // Node.js throws if the token is not valid in an HTTP header. With an empty CA file, it would trust the public CAs.
    const isUsable = /^[\w.-]+$/.test(token) && ca !== ''
    return isUsable ? { token, ca } : null
  } catch {
    return null
  }
}
