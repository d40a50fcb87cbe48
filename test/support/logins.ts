// A password login over TLS, in the terms of each client.

import { readFileSync } from 'node:fs'

interface Login {
  readonly caFile: string
  readonly user: string
  readonly password: string
}

export function loginOptions({ caFile, user, password }: Login) {
  const tls = { ca: readFileSync(caFile, 'utf8') }
  const librdkafka = {
    'security.protocol': 'SASL_SSL',
    'ssl.ca.location': caFile,
    'sasl.mechanism': 'SCRAM-SHA-256',
    'sasl.username': user,
    'sasl.password': password,
  }
  return {
    sdk: { tls, credentials: { user, password } },
    kafkajs: { ssl: tls, sasl: { mechanism: 'scram-sha-256', username: user, password } },
    platformatic: { tls, sasl: { mechanism: 'SCRAM-SHA-256', username: user, password } },
    librdkafka,
    kcat: Object.entries(librdkafka).map(([key, value]) => `-X${key}=${value}`),
    /** For `eg-cli`, and for test programs in any language. */
    env: {
      EASTGUARD_CLIENT_TLS_CA_FILE: caFile,
      EASTGUARD_USER: user,
      EASTGUARD_PASSWORD: password,
    },
  } as const
}

/** The options of a program that was started with `env`. */
export function inheritedLogin(): ReturnType<typeof loginOptions> {
  const {
    EASTGUARD_CLIENT_TLS_CA_FILE: caFile = '',
    EASTGUARD_USER: user = '',
    EASTGUARD_PASSWORD: password = '',
  } = process.env
  return loginOptions({ caFile, user, password })
}
