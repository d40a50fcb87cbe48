// Credentials and grants for clusters in virtual time.

import { EastGuardError } from '../../src/base/errors.ts'
import type { Hashes } from '../../src/base/hashes.ts'
import type { AuthOptions } from '../../src/broker/auth/options.ts'
import { CAPABILITIES } from '../../src/broker/capabilities.ts'
import type { Credentials, GrantSpec } from '../../src/client/admin/access-api.ts'
import { nodeHashes } from '../../src/io/secrets/node-hashes.ts'
import type { ServerSettings } from '../../src/server/types.ts'

export const PASSWORD = 'correct horse'

/** One HMAC instead of PBKDF2, which would complete in real time. */
export const hashes: Hashes = {
  ...nodeHashes,
  deriveKey: async (name, password, salt) => nodeHashes.hmac(name, Buffer.from(password), salt),
}
export const REQUIRED: AuthOptions = { mode: 'required', hashes, adminPassword: PASSWORD }

export const login = (user: string): Credentials => ({ user, password: PASSWORD })

export function topicGrant(operation: GrantSpec['operation'], name: string): GrantSpec {
  return { operation, resource: 'topic', name: name.replace('*', ''), prefix: name.endsWith('*') }
}

export function groupGrant(operation: GrantSpec['operation'], name: string): GrantSpec {
  return { ...topicGrant(operation, name), resource: 'group' }
}

/** The settings of a broker that keeps its cluster at feature level 1. */
export const LEVEL_1: Partial<ServerSettings> = {
  capabilities: { ...CAPABILITIES, featureLevel: 1 },
}

/** 'ok' or the error code. */
export async function outcomeOf(work: Promise<unknown>): Promise<string> {
  try {
    await work
    return 'ok'
  } catch (error) {
    if (error instanceof EastGuardError) return error.code
    throw error
  }
}
