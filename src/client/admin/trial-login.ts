// Tests a password by logging in with it, because brokers never reveal a verifier.

import { EastGuardError } from '../../base/errors.ts'
import { type Deadline, remainingMs } from '../../base/timing.ts'
import { lockedMessage, WRONG_PASSWORD } from '../../model/access/credentials.ts'
import { whoami } from '../../wire/native/access.ts'
import type { Cluster } from '../network/cluster.ts'
import { BrokerConnection } from '../network/connection.ts'
import type { LogIn } from '../network/login.ts'

/** Makes one attempt, so that a wrong password counts once towards the throttle. */
export async function tryLogin(
  cluster: Cluster,
  user: string,
  logIn: LogIn | undefined,
  deadline: Deadline,
): Promise<boolean> {
  const { ports, settings } = cluster
  // Moves the client to a broker that answers.
  await cluster.call(`checking the password of '${user}'`, whoami, {}, deadline)
  const { address, hello } = cluster.at(undefined)
  const identity = { clusterId: hello?.clusterId }
  const connection = new BrokerConnection(address, ports, { ...settings, logIn }, identity)
  try {
    await connection.request(whoami, {}, remainingMs(ports.clock, deadline), deadline.signal)
    return true
  } catch (error) {
    if (!(error instanceof EastGuardError)) throw error
    if (error.message.includes(WRONG_PASSWORD)) return false
    // Brokers check these two after the password.
    if (error.code === 'CONNECTION_QUOTA' || error.message.includes(lockedMessage(user)))
      return true
    throw error
  } finally {
    connection.close()
  }
}
