// Finds and parses the configuration file.

import {
  type Document,
  type ParseOptions,
  parseDocument,
  type SchemaOptions,
  type YAMLError,
} from 'yaml'
import { expandPath, type PathInputs } from './paths.ts'

/** In order of preference. */
const DEFAULT_PATHS = ['eastguard.yaml', 'eastguard.yml']

export interface FileInputs extends PathInputs {
  /** Given by -c/--config: the file must exist. Otherwise the default paths are tried. */
  readonly configPath?: string
  /** The text of a file; undefined when there is none. */
  readonly readFile?: (path: string) => string | undefined
}

interface ConfigFile {
  readonly path: string
  readonly values: Readonly<Record<string, unknown>>
}

/** Undefined if there is no file. Problems are appended to `faults` and `warnings`. */
export function readConfigFile(
  inputs: FileInputs,
  faults: string[],
  warnings: string[],
): ConfigFile | undefined {
  const { configPath: written, readFile } = inputs
  const configPath =
    written === undefined ? undefined : (expandPath(written, inputs).path ?? written)
  let found: ConfigFile | undefined
  for (const path of configPath === undefined ? DEFAULT_PATHS : [configPath]) {
    let text: string | undefined
    try {
      text = readFile?.(path)
    } catch (error) {
      if (found === undefined)
        faults.push(`the file ${path} cannot be read: ${(error as Error).message}`)
      return found
    }
    if (text === undefined) continue
    if (found === undefined) found = { path, values: parse(path, text, faults, warnings) }
    else warnings.push(`ignoring ${path} because ${found.path} exists too`)
  }
  if (found === undefined && configPath !== undefined) {
    faults.push(`the file ${configPath} does not exist (--config)`)
  }
  if (found !== undefined) warnings.push(...suspectValues(found))
  return found
}

/** A key from a file, without a value that is joined to it, as in `password=secret`. */
export function shownKey(key: string): string {
  return key.replace(/([:=\s]).+/s, '$1...')
}

function parse(
  path: string,
  text: string,
  faults: string[],
  warnings: string[],
): ConfigFile['values'] {
  const parsed = parseYaml(text)
  if (parsed.problem !== undefined) {
    faults.push(`the file ${path} is not valid YAML: ${parsed.problem}`)
    return {}
  }
  for (const warning of parsed.warnings) warnings.push(`${path}: ${warning}`)
  const document = parsed.value ?? {}
  if (typeof document === 'object' && !Array.isArray(document)) return { ...document }
  faults.push(
    `the file ${path} must hold keys and values, one 'key: value' per line${pasteHint(text)}`,
  )
  return {}
}

type ParsedYaml =
  | { readonly problem: string }
  | { readonly problem?: undefined; readonly value: unknown; readonly warnings: readonly string[] }

export function yamlDocument(
  text: string,
  options: ParseOptions & SchemaOptions = {},
): Document.Parsed {
  // YAML counts a lone CR as a line break, but the parser does not.
  return parseDocument(text.replace(/\r\n?/g, '\n'), { ...options, logLevel: 'error' })
}

export const UNRESOLVED_ALIAS =
  'an alias cannot be resolved; put a value that starts with * in quotes'

export function parseYaml(text: string): ParsedYaml {
  const parsed = yamlDocument(text)
  const invalid = (reason: string): ParsedYaml => ({ problem: reason + pasteHint(text) })
  if (parsed.errors[0] !== undefined) return invalid(describeProblem(parsed.errors[0]))
  try {
    return { value: parsed.toJS(), warnings: parsed.warnings.map(describeProblem) }
  } catch {
    return invalid(UNRESOLVED_ALIAS)
  }
}

const PROBLEMS: Partial<Record<YAMLError['code'], string>> = {
  BAD_DQ_ESCAPE: 'an invalid escape sequence; use single quotes',
  BAD_INDENT: 'wrong indentation or an unclosed bracket',
  BAD_SCALAR_START: 'a value that needs quotes',
  BLOCK_AS_IMPLICIT_KEY: 'wrong indentation, or a value with a colon that needs quotes',
  DUPLICATE_KEY: 'a repeated key',
  MISSING_CHAR: 'a missing quote, colon, comma or space',
  MULTILINE_IMPLICIT_KEY: "a line that is not 'key: value'",
  MULTIPLE_DOCS: 'a second document',
  TAB_AS_INDENT: 'a tab as indentation',
  TAG_RESOLVE_FAILED: 'a value that starts with ! and needs quotes',
}

/** The parser's own messages quote the file, which may hold secrets. */
export function problemOf({ code }: YAMLError): string {
  return PROBLEMS[code] ?? 'unexpected text; a value may need quotes'
}

function describeProblem(error: YAMLError): string {
  const { linePos } = error
  const place = linePos === undefined ? '' : `line ${linePos[0].line}, column ${linePos[0].col}: `
  return place + problemOf(error)
}

/** Text pasted from a web page often has no-break spaces, which look like ordinary ones. */
export function pasteHint(text: string): string {
  const index = text.split(/\r\n?|\n/).findIndex((line) => line.includes('\u00A0'))
  return index < 0 ? '' : ` (line ${index + 1} has a no-break space: use an ordinary space)`
}

/** Values that are valid YAML but probably not what was meant. */
function suspectValues({ path, values }: ConfigFile): string[] {
  return Object.entries(values).flatMap(([key, value]) => {
    const texts = [value].flat().filter((item) => typeof item === 'string')
    if (texts.some((text) => text.includes('\uFFFD'))) {
      return `${shownKey(key)} in ${path} has bytes that are not valid UTF-8: save the file as UTF-8`
    }
    if (texts.some((text) => /^[“”„‘’]/.test(text))) {
      return `${shownKey(key)} in ${path} has curly quotes, which become part of the value: use straight quotes`
    }
    return []
  })
}
