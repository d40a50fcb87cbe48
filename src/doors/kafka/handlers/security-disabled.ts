// The responses of a Kafka broker that has no SASL listener and no authorizer.

import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { CREATE_ACLS } from '../../../wire/kafka/messages/create-acls.ts'
import { DELETE_ACLS } from '../../../wire/kafka/messages/delete-acls.ts'
import { DESCRIBE_ACLS } from '../../../wire/kafka/messages/describe-acls.ts'
import { SASL_HANDSHAKE } from '../../../wire/kafka/messages/sasl-handshake.ts'
import { failure } from '../errors.ts'
import { type Handler, handler } from '../handler.ts'

const NO_ACLS = failure('SECURITY_DISABLED', 'ACLs are not supported on the Kafka listener')

export const SECURITY_DISABLED_HANDLERS: readonly Handler[] = [
  handler(SASL_HANDSHAKE, () => ({ errorCode: KAFKA_ERROR.ILLEGAL_SASL_STATE })),
  handler(DESCRIBE_ACLS, () => NO_ACLS),
  handler(CREATE_ACLS, ({ creations }) => ({ results: creations.map(() => NO_ACLS) })),
  handler(DELETE_ACLS, ({ filters }) => ({ filterResults: filters.map(() => NO_ACLS) })),
]
