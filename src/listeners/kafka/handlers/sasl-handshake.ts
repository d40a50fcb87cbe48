import { sleep } from '../../../base/timing.ts'
import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { SASL_HANDSHAKE } from '../../../wire/kafka/messages/sasl-handshake.ts'
import { type Handler, handler } from '../handler.ts'
import { REAUTHENTICATION_PAUSE_MS } from '../timings.ts'

export const saslHandshake: Handler = handler(
  SASL_HANDSHAKE,
  async (request, session, { version }) => {
    const { mechanisms } = session.sasl.login
    const isRenewal = session.sasl.phase === 'done'
    const errorCode = session.sasl.begin(request.mechanism, version)
    if (errorCode === KAFKA_ERROR.UNSUPPORTED_SASL_MECHANISM) {
      session.close(`its SASL mechanism is not one of ${mechanisms.join(', ')}`)
    } else if (errorCode !== KAFKA_ERROR.NONE) {
      const cause =
        session.broker.login.mode === 'off' ? 'auth is off' : 'its listener has no SASL mechanism'
      session.close(
        mechanisms.length === 0 ? `it uses SASL, but ${cause}` : 'it repeated the SASL handshake',
      )
    }
    if (errorCode === KAFKA_ERROR.NONE && isRenewal && session.client.stallsAtPromptRenewal)
      await sleep(session.ports.clock, REAUTHENTICATION_PAUSE_MS)
    // kafkajs retries a disconnect here, but not one after it has sent its token.
    if (errorCode === KAFKA_ERROR.NONE && request.mechanism === 'OAUTHBEARER')
      await session.sasl.login.awaitKeys()
    return { errorCode, mechanisms }
  },
)
