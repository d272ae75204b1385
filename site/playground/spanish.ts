/** What a Worker says, in Spanish. The browser's own errors, such as a TypeError, keep their words. */
import { phraseBook } from '../../src/lab/spanish/phrase-book.ts'
import { verdictInSpanish } from '../../src/lab/spanish/verdicts.ts'

const ownInSpanish = phraseBook(`
ran # => ejecutó #
rolls back to step # => retrocede al paso #
outvotes # => descarta por mayoría a #
finds the cycle * => encuentra el ciclo *
finds no port for * => no encuentra un puerto para *
becomes the sequencer => pasa a ser el secuenciador
keeps the only copy of # => conserva la única copia de #
data race: # has also written # => condición de carrera: # también escribió #
The lab has no algorithm "#". => El laboratorio no tiene el algoritmo "#".
The algorithm "#" could not be loaded. => No se pudo cargar el algoritmo "#".
"#" has no planted bug "#". => "#" no tiene el error sembrado "#".
"#" has no setting "#". => "#" no tiene el ajuste "#".
"#" has no # "#". => En "#", # no puede ser "#".
The code exports no machine: export an object with initial and step. => El código no exporta una máquina: exporta un objeto con initial y step.
"#" cannot be imported here; use "import type" for types. => Aquí no se puede importar "#"; usa "import type" para los tipos.
A machine must not use #; use #. => Una máquina no debe usar #; usa #.
# sends to "#", which is not a member. => # envía a "#", que no es un miembro.
# sends messages to itself without end. => # se envía mensajes a sí mismo sin fin.
# is *; it must be a function. => # es *; debe ser una función.
Unexpected token (#) => Símbolo inesperado (#)
Unexpected token, expected # (#) => Símbolo inesperado; se esperaba # (#)
* (line #) => * (línea #)
# threw: * => # lanzó: *
Error: * => Error: *`)

export function inSpanish(text: string): string {
  return ownInSpanish(verdictInSpanish(text))
}
