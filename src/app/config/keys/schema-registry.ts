export const SCHEMA_REGISTRY_KEYS = {
  schema_registry_url: {
    kind: 'text',
    default: '',
    derived: 'none',
    mayHoldLogin: true,
    section: 'Schema registry',
    what: "A registry with Confluent's API, such as https://registry:8081. The console and the JSON API then show Avro, Protobuf and JSON Schema records as JSON. The URL may have a path, and a percent-encoded user and password, which are never printed.",
  },
  schema_registry_user: {
    kind: 'text',
    default: '',
    derived: 'none',
    section: 'Schema registry',
    what: 'The user or API key for basic authentication. It needs only to read schemas.',
  },
  schema_registry_password_file: {
    kind: 'text',
    default: '',
    derived: 'none',
    section: 'Schema registry',
    what: "A file with that user's password or API secret. It is read at start-up.",
  },
  schema_registry_ca_file: {
    kind: 'text',
    default: '',
    derived: 'the authorities that Node trusts',
    section: 'Schema registry',
    what: "A PEM file with the certificate authorities for the registry's certificate. It is read at start-up.",
  },
} as const
