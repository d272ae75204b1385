/**
 * The Spanish of the server's sentences, which the page looks up by their English, as gettext does. Only a Spanish page fetches
 * this table. `test/console/language.test.ts` checks that the source still has each sentence.
 */

/** `{}` stands for a name or another text, and `{#}` for a number. `$1` is the first of them. The shortest match wins. */
export const sentences: readonly (readonly [english: string, spanish: string])[] = [
  [
    'All work is paused. "cardumen work resume" resumes it.',
    'Todo el trabajo está en pausa. «cardumen work resume» lo reanuda.',
  ],
  [
    'All work is paused, because the database is a copy. "cardumen database --confirm" lets it do the work.',
    'Todo el trabajo está en pausa, porque la base de datos es una copia. «cardumen database --confirm» le permite trabajar.',
  ],
  [
    'No run, schedule, alarm, subscription or kept service begins anything.',
    'Ninguna ejecución, programación, alarma, suscripción ni servicio mantenido inicia nada.',
  ],
  ['The database is a copy that has not been confirmed.', 'La base de datos es una copia sin confirmar.'],
  [
    'The runs of the schedule wait, because the queue {} is paused.',
    'Las ejecuciones de la programación esperan, porque la cola $1 está en pausa.',
  ],
  ['The queue {} is paused for a limited time.', 'La cola $1 está en pausa por un tiempo limitado.'],
  ['The queue {} is paused.', 'La cola $1 está en pausa.'],
  [
    'No live member can take the run: none serves the work {}.',
    'Ningún miembro activo puede tomar la ejecución: ninguno atiende el trabajo $1.',
  ],
  [
    'No live member can take the run: none that serves the work {} has its queue in "queues".',
    'Ningún miembro activo puede tomar la ejecución: ninguno de los que atienden el trabajo $1 tiene su cola en «queues».',
  ],
  [
    'No live member can take the run: none runs the functions of {}.',
    'Ningún miembro activo puede tomar la ejecución: ninguno ejecuta las funciones de $1.',
  ],
  ['No live member takes jobs from this queue.', 'Ningún miembro activo toma tareas de esta cola.'],
  [
    'The run is overdue: no worker has called workOff for its work in the last {#} minutes.',
    'La ejecución está atrasada: ningún trabajador llamó a workOff para su trabajo en los últimos $1 minutos.',
  ],
  [
    'Runs or schedules of it are due, and its last workOff began {} ago.',
    'Tiene ejecuciones o programaciones pendientes, y su último workOff empezó hace $1.',
  ],
  [
    'This run waits for the run {}, which cannot continue: ',
    'Esta ejecución espera a la ejecución $1, que no puede continuar: ',
  ],
  [
    'The run waits, because no live code matches its recorded steps. Deploy code that does, and the run continues.',
    'La ejecución espera, porque ningún código activo coincide con sus pasos registrados. Continuará cuando se despliegue uno que coincida.',
  ],
  [
    'The run waits, because no live code has its function. Deploy code that does, and the run continues.',
    'La ejecución espera, porque ningún código activo tiene su función. Continuará cuando se despliegue uno que la tenga.',
  ],
  ['The run has dropped a malformed message.', 'La ejecución descartó un mensaje mal formado.'],
  ['The step "{}" has failed once: ', 'El paso «$1» falló una vez: '],
  ['The step "{}" has failed {#} times: ', 'El paso «$1» falló $2 veces: '],
  ['The run has failed once: ', 'La ejecución falló una vez: '],
  ['The run has failed {#} times: ', 'La ejecución falló $1 veces: '],
  ['at step "{}" (number {#}): ', 'en el paso «$1» (número $2): '],
  ['at step "{}": ', 'en el paso «$1»: '],
  ['at step.{} "{}" (number {#}): ', 'en step.$1 «$2» (número $3): '],
  ['at step.{} "{}": ', 'en step.$1 «$2»: '],
  ['The step "{}" has run for {} on {}.', 'El paso «$1» lleva $2 en $3.'],
  ['The job has run for {} on {}.', 'La tarea lleva $1 en $2.'],
  ['The step has no time limit.', 'El paso no tiene límite de tiempo.'],
  ['The step usually takes {}.', 'El paso suele tardar $1.'],
  ['The undo of step {} has not run to its end.', 'La compensación del paso $1 no llegó a su fin.'],
  ['The undo of step {} has failed: ', 'La compensación del paso $1 falló: '],
  ['The step {} may have taken effect, and was not undone.', 'El paso $1 pudo surtir efecto, y no se compensó.'],
  [
    'The child of the call {} was not undone. If its parent has done that by hand, waive this undo: a retry would repeat it.',
    'La hija de la llamada $1 no se compensó. Si ya se deshizo a mano, descarte esta compensación: reintentarla lo repetiría.',
  ],
  [
    'A cancellation skipped {}. Run a step that is needed by its name, and waive the rest.',
    'Una cancelación omitió $1. Ejecute por su nombre el paso que haga falta, y descarte los demás.',
  ],
  ['At least {#} jobs are ready, the oldest for {}.', 'Hay al menos $1 tareas listas; la más antigua, desde hace $2.'],
  ['{#} jobs are ready, the oldest for {}.', 'Hay $1 tareas listas; la más antigua, desde hace $2.'],
  ['1 job is ready, the oldest for {}.', 'Hay 1 tarea lista desde hace $1.'],
  ['{#} jobs are running.', 'Hay $1 tareas en curso.'],
  ['1 job is running.', 'Hay 1 tarea en curso.'],
  ['None is running.', 'Ninguna está en curso.'],
  ['They wait for the next workOff.', 'Esperan al siguiente workOff.'],
  ["The queue's concurrency of {#} is used up.", 'Las $1 plazas de la cola están ocupadas.'],
  ["The queue's rate allows {#} in {}.", 'El ritmo de la cola permite $1 en $2.'],
  [
    'The queue runs one job at a time, and the next attempt of {} is due in {}.',
    'La cola ejecuta una tarea a la vez, y el siguiente intento de $1 será en $2.',
  ],
  [
    'The group {} runs one job at a time, and the next attempt of {} is due in {}.',
    'El grupo $1 ejecuta una tarea a la vez, y el siguiente intento de $2 será en $3.',
  ],
  ['The last error: ', 'El último error: '],
  ['No member has started its run.', 'Ningún miembro ha iniciado su ejecución.'],
  ['The row of the schedule cannot be read.', 'No se puede leer la fila de la programación.'],
  ["The schedule's run for {} cannot be started: ", 'No se puede iniciar la ejecución de la programación para $1: '],
  ["The schedule's run {} cannot continue: ", 'La ejecución $1 de la programación no puede continuar: '],
  ["The schedule's last run {} cannot continue: ", 'La última ejecución de la programación, $1, no puede continuar: '],
  [
    'The queue of the schedule was destroyed, so its runs have no limits. Declare the queue and the schedule again.',
    'La cola de la programación se destruyó, así que sus ejecuciones no tienen límites. Declare de nuevo la cola y la programación.',
  ],
  [
    'The schedule has a backlog of {#} runs that wait for {}.',
    'La programación tiene $1 ejecuciones pendientes que esperan a $2.',
  ],
  [
    'The schedule has a backlog of {#} runs that wait in the queue {}.',
    'La programación tiene $1 ejecuciones pendientes en la cola $2.',
  ],
  [
    'That run was cancelled and has not ended; cancelling it with force ends it.',
    'Esa ejecución se canceló y no ha terminado; terminará si se fuerza su cancelación.',
  ],
  [
    "If runs take longer than the time between two instants, fire less often or set overlap: 'skip'.",
    "Si las ejecuciones duran más que el tiempo entre dos instantes, espácielos o ponga overlap: 'skip'.",
  ],
  [
    'The alarm {} of {} is overdue. Does a member serve {}?',
    'La alarma $1 de $2 está atrasada. ¿Algún miembro atiende $3?',
  ],
  ['The alarm {} of {} has failed: ', 'La alarma $1 de $2 falló: '],
  [
    'Its consumers are so far behind that the topic keeps growing.',
    'Sus consumidores van tan atrasados que el tema no deja de crecer.',
  ],
  ['Not acknowledged: {#} messages.', 'Sin confirmar: $1 mensajes.'],
  ['Not acknowledged: 1 message.', 'Sin confirmar: 1 mensaje.'],
  [
    'The messages were set aside after their last attempt, or because they could not be read.',
    'Los mensajes se apartaron tras su último intento, o porque no se pudieron leer.',
  ],
  ['The tuples were set aside after their last attempt.', 'Las tuplas se apartaron tras su último intento.'],
  [
    'The member ended on {} without leaving: it was killed, crashed, or lost its lease.',
    'El miembro terminó en $1 sin salir: lo mataron, se cayó o perdió su concesión.',
  ],
  ['Neither its agent nor any of its members is running.', 'Ni su agente ni ninguno de sus miembros está en marcha.'],
  [
    "Another host cannot dial {}, so it leaves the system's roles to others.",
    'Otra máquina no puede conectar con $1, así que este deja a otros los roles del sistema.',
  ],
  ['The certificate is valid until {}.', 'El certificado es válido hasta el $1.'],
  [
    'The member that owned the segment ended before it had flushed its last writes.',
    'El propietario del segmento terminó antes de guardar sus últimas escrituras.',
  ],
  ['There was no answer within {#} s.', 'No hubo respuesta en $1 s.'],
  ['directory, {#} rows, sequence {#}', 'directorio, $1 filas, secuencia $2'],
  ['directory, 1 row, sequence {#}', 'directorio, 1 fila, secuencia $1'],
  ['There is no such run.', 'No existe esa ejecución.'],
  ['The arguments must be a JSON list.', 'Los argumentos deben ser una lista JSON.'],
  [
    'Put a single argument in brackets, as in [{"id":42}]. For none, write [].',
    'Ponga un único argumento entre corchetes, como en [{"id":42}]. Si no hay ninguno, escriba [].',
  ],
  ['The value is not valid JSON: ', 'El valor no es JSON válido: '],
  ['Put a text in double quotes.', 'Ponga los textos entre comillas dobles.'],
  ['This system knows no work or module {}.', 'Este sistema no conoce el trabajo ni el módulo $1.'],
  ['The work {} has no function {}.', 'El trabajo $1 no tiene la función $2.'],
  ['Start the program that serves it first.', 'Inicie primero el programa que lo atiende.'],
  ['Choose one of: ', 'Elija entre: '],
  ["The console's directory has no queue {}.", 'El directorio de la consola no tiene la cola $1.'],
  ['The key {} belongs to another run.', 'La clave $1 pertenece a otra ejecución.'],
  ['Choose another key for the fork, or leave it out.', 'Elija otra clave para la nueva ejecución, u omítala.'],
  ['The run has no record of a step {}.', 'La ejecución no tiene registro de un paso $1.'],
]
