import { EastGuardError } from '../../../base/errors.ts'
import { sleep } from '../../../base/timing.ts'
import { SASL_AUTHENTICATE } from '../../../wire/kafka/messages/sasl-authenticate.ts'
import { failure } from '../errors.ts'
import { type Handler, handler } from '../handler.ts'
import { LOGIN_FAILURE_DELAY_MS } from '../timings.ts'

export const saslAuthenticate: Handler = handler(SASL_AUTHENTICATE, async (request, session) => {
  if (session.sasl.phase !== 'requests') {
    const message = 'SaslAuthenticate must follow SaslHandshake'
    session.close(message)
    return failure('ILLEGAL_SASL_STATE', message)
  }
  try {
    const authBytes = await session.sasl.step(request.authBytes)
    return { authBytes, sessionLifetimeMs: session.sasl.login.lifetimeMs }
  } catch (error) {
    if (!(error instanceof EastGuardError)) throw error
    session.close(error.message)
    await sleep(session.ports.clock, LOGIN_FAILURE_DELAY_MS)
    // Clients give up after an error response, but reconnect after a disconnect. So only a wrong
    // credential gets a response, and a throttle, a quota or a lack of keys does not.
    // A bad JWT fails at once, without the error challenge of RFC 7628: kafkajs takes that for
    // success.
    if (error.code !== 'AUTHENTICATION_FAILED') throw error
    return failure('SASL_AUTHENTICATION_FAILED', error.message)
  }
})
