// Key pairs for tests. Node.js 20 can deadlock if it collects the job that generated a key while it
// exports that key as a JWK, so these keys are imported from PEM.

import { createPrivateKey, createPublicKey, generateKeyPairSync, type KeyObject } from 'node:crypto'

interface KeyPair {
  readonly publicKey: KeyObject
  readonly privateKey: KeyObject
}

const publicKeyEncoding = { type: 'spki', format: 'pem' } as const
const privateKeyEncoding = { type: 'pkcs8', format: 'pem' } as const

function imported({ publicKey, privateKey }: Record<keyof KeyPair, string>): KeyPair {
  return { publicKey: createPublicKey(publicKey), privateKey: createPrivateKey(privateKey) }
}

export function rsaKeys(modulusLength: number = 2048): KeyPair {
  return imported(
    generateKeyPairSync('rsa', { modulusLength, publicKeyEncoding, privateKeyEncoding }),
  )
}

export function ecKeys(): KeyPair {
  return imported(
    generateKeyPairSync('ec', { namedCurve: 'P-256', publicKeyEncoding, privateKeyEncoding }),
  )
}

export function ed25519Keys(): KeyPair {
  return imported(generateKeyPairSync('ed25519', { publicKeyEncoding, privateKeyEncoding }))
}
