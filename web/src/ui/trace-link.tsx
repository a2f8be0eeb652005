// The link from a request to its trace, and the tenant's setting that says where traces are.

import { useContext, useState, type ReactNode } from 'react';
import { TRACE_URL_SETTING, traceLink, TraceUrlContext, type Request } from '../data/requests';
import { changeSetting, replacing } from '../data/shared-settings';
import { usePage } from '../data/state';
import { forget } from '../data/use-query';
import { Dialog } from './dialog';
import { Failure } from './tenant-choice';

const JAEGER = 'https://jaeger.example.com/trace/{traceId}?uiFind={spanId}';
const TEMPO =
  'https://grafana.example.com/a/grafana-exploretraces-app/explore?traceId={traceId}&from={from}&to={until}';

export function TraceLink({ request, children = 'Open trace' }: { request: Request; children?: ReactNode }) {
  const link = traceLink(useContext(TraceUrlContext), request);
  return (
    link && (
      <a className="link" href={link} target="_blank" rel="noreferrer" onClick={(event) => event.stopPropagation()}>
        {children}
      </a>
    )
  );
}

export function TraceUrlButton() {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <button type="button" className="button quiet" onClick={() => setOpen(true)}>
        Link to traces…
      </button>
      {isOpen && <TraceUrlDialog close={() => setOpen(false)} />}
    </>
  );
}

function TraceUrlDialog({ close }: { close: () => void }) {
  const { tenant } = usePage().state;
  const template = useContext(TraceUrlContext);
  const [text, setText] = useState(template);
  const [seen, setSeen] = useState(template);
  const [failure, setFailure] = useState<unknown>(null);
  const save = async (value: string) => {
    const change = (present: string) => {
      setSeen(present);
      return replacing(seen, value)(present);
    };
    await changeSetting(TRACE_URL_SETTING, change, { tenant });
    forget();
    close();
  };
  return (
    <Dialog title="Link to traces" close={close}>
      <form
        className="form upload"
        onSubmit={(event) => {
          event.preventDefault();
          save(text.trim()).catch(setFailure);
        }}
      >
        <label className="form-column">
          Address of a trace
          <input
            className="input"
            value={text}
            placeholder={JAEGER}
            spellCheck={false}
            onChange={(event) => setText(event.target.value)}
          />
        </label>
        <p className="hint">
          It applies to everyone in this tenant. Jaeger: <code>{JAEGER}</code>
        </p>
        <p className="hint">
          Tempo in Grafana: <code>{TEMPO}</code>
        </p>
        <Failure error={failure} />
        <div className="form-actions">
          <button type="submit" className="button primary">
            Save
          </button>
        </div>
      </form>
    </Dialog>
  );
}
