export const DESCRIBE_USER_SCRAM_CREDENTIALS = {
  name: 'DescribeUserScramCredentials',
  key: 50,
  versions: [0, 0],
  flexibleFrom: 0,
  request: {
    users: ['[]?', { name: 'string' }],
  },
  response: {
    throttleTimeMs: 'int32',
    errorCode: 'int16',
    errorMessage: 'string?',
    results: [
      '[]',
      {
        user: 'string',
        errorCode: 'int16',
        errorMessage: 'string?',
        credentialInfos: ['[]', { mechanism: 'int8', iterations: 'int32' }],
      },
    ],
  },
} as const
