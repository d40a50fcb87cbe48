// Finds, decodes and parses the configuration file.

import { readFileSync } from 'node:fs'
import { parse as parseYaml } from 'yaml'

/** In order of preference. */
const DEFAULT_PATHS = ['eastguard.yaml', 'eastguard.yml']

export interface FileInputs {
  /** Given by -c/--config: the file must exist. Otherwise the default paths are tried. */
  readonly configPath?: string
  /** The text of a file; undefined when there is none. */
  readonly readFile?: (path: string) => string | undefined
}

interface ConfigFile {
  readonly path: string
  readonly values: Readonly<Record<string, unknown>>
}

/** Reads UTF-8, or UTF-16 with a byte order mark. Undefined if the file does not exist. */
export function readTextFile(path: string): string | undefined {
  let bytes: Buffer
  try {
    bytes = readFileSync(path)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
  const mark = bytes.toString('hex', 0, 2)
  const encoding = mark === 'fffe' ? 'utf-16le' : mark === 'feff' ? 'utf-16be' : 'utf-8'
  return new TextDecoder(encoding).decode(bytes)
}

/** Undefined if there is no file. Problems are appended to `faults` and `warnings`. */
export function readConfigFile(
  { configPath, readFile }: FileInputs,
  faults: string[],
  warnings: string[],
): ConfigFile | undefined {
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
    if (found === undefined) found = { path, values: parse(path, text, faults) }
    else warnings.push(`ignoring ${path} because ${found.path} exists too`)
  }
  if (found === undefined && configPath !== undefined) {
    faults.push(`the file ${configPath} does not exist (--config)`)
  }
  if (found !== undefined) warnings.push(...suspectValues(found))
  return found
}

function parse(path: string, text: string, faults: string[]): ConfigFile['values'] {
  let document: unknown
  try {
    // YAML counts a lone CR as a line break, but the parser does not.
    document = parseYaml(text.replace(/\r\n?/g, '\n')) ?? {}
  } catch (error) {
    // The lines after the first quote the file, which may hold secrets.
    const [reason] = (error as Error).message.split('\n')
    faults.push(`the file ${path} is not valid YAML: ${reason}${pasteHint(text)}`)
    return {}
  }
  if (typeof document === 'object' && !Array.isArray(document)) return { ...document }
  faults.push(
    `the file ${path} must hold keys and values, one 'key: value' per line${pasteHint(text)}`,
  )
  return {}
}

/** Text pasted from a web page often has no-break spaces, which look like ordinary ones. */
function pasteHint(text: string): string {
  const index = text.split(/\r\n?|\n/).findIndex((line) => line.includes('\u00A0'))
  return index < 0 ? '' : ` (line ${index + 1} has a no-break space: use an ordinary space)`
}

/** Values that are valid YAML but probably not what was meant. */
function suspectValues({ path, values }: ConfigFile): string[] {
  return Object.entries(values).flatMap(([key, value]) => {
    const texts = [value].flat().filter((item) => typeof item === 'string')
    if (texts.some((text) => text.includes('\uFFFD'))) {
      return `${key} in ${path} has bytes that are not valid UTF-8: save the file as UTF-8`
    }
    if (texts.some((text) => /^[“”„‘’]/.test(text))) {
      return `${key} in ${path} has curly quotes, which become part of the value: use straight quotes`
    }
    return []
  })
}
