export const SASL_HANDSHAKE = {
  name: 'SaslHandshake',
  key: 17,
  versions: [0, 1],
  request: {
    mechanism: 'string',
  },
  response: {
    errorCode: 'int16',
    mechanisms: 'string[]',
  },
} as const
