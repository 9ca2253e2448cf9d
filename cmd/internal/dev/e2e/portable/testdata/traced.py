import os
from pathlib import Path

from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor, SpanExporter, SpanExportResult

import coflux


class NoteExporter(SpanExporter):
    def export(self, spans):
        for span in spans:
            Path(span.attributes["notes"], span.attributes["coflux.outcome"]).write_text(
                str(os.getpid())
            )
        return SpanExportResult.SUCCESS


provider = TracerProvider()
provider.add_span_processor(BatchSpanProcessor(NoteExporter(), schedule_delay_millis=3_600_000))
trace.set_tracer_provider(provider)


@coflux.workflow(durable=True)
def suspended(notes):
    trace.get_current_span().set_attribute("notes", notes)
    coflux.sleep("1h")
