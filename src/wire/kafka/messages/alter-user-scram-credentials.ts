export const ALTER_USER_SCRAM_CREDENTIALS = {
  name: 'AlterUserScramCredentials',
  key: 51,
  versions: [0, 0],
  flexibleFrom: 0,
  request: {
    deletions: ['[]', { name: 'string', mechanism: 'int8' }],
    upsertions: [
      '[]',
      {
        name: 'string',
        mechanism: 'int8',
        iterations: 'int32',
        salt: 'bytes',
        saltedPassword: 'bytes',
      },
    ],
  },
  response: {
    throttleTimeMs: 'int32',
    results: ['[]', { user: 'string', errorCode: 'int16', errorMessage: 'string?' }],
  },
} as const
