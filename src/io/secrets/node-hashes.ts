// Hashes on node:crypto.

import { createHash, createHmac, pbkdf2, timingSafeEqual } from 'node:crypto'
import { promisify } from 'node:util'
import type { Hashes } from '../../base/hashes.ts'

const derive = promisify(pbkdf2)

export const nodeHashes: Hashes = {
  hash: (name, data) => createHash(name).update(data).digest(),
  hmac: (name, key, data) => createHmac(name, key).update(data).digest(),
  deriveKey: (name, password, salt, iterations) =>
    derive(password, salt, iterations, name === 'sha256' ? 32 : 64, name),
  equal: (a, b) => a.length === b.length && timingSafeEqual(a, b),
}
