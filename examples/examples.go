// Package examples embeds the example projects, which nodes serve as a part of the manual.
package examples

import "embed"

// Files has the directories with a README.md. It lists each file, because a pattern could also match
// one with a token that a user has added, and nodes serve the manual without authentication.
//
//go:embed ai-agents/README.md
//go:embed card-payments/README.md card-payments/mock_provider.py
//go:embed card-payments/services.py card-payments/shop.py card-payments/test_shop.py
//go:embed compose/.dockerignore compose/.gitignore compose/Containerfile compose/README.md
//go:embed compose/billing.py compose/compose.dev.yaml compose/compose.yaml compose/pyproject.toml
//go:embed compose/requirements.txt compose/schema.sql compose/test_billing.py compose/web.py
//go:embed data-pipeline/README.md data-pipeline/dbt_task.py
//go:embed data-pipeline/sample_data.py data-pipeline/shop.py data-pipeline/warehouse/dbt_project.yml
//go:embed data-pipeline/warehouse/profiles.yml data-pipeline/warehouse/models/margin.sql
//go:embed data-pipeline/warehouse/models/revenue.sql data-pipeline/warehouse/models/schema.yml
//go:embed django/.gitignore django/README.md django/manage.py django/mysite/__init__.py
//go:embed django/mysite/settings.py django/mysite/urls.py django/pyproject.toml
//go:embed django/shop/__init__.py django/shop/migrations/0001_initial.py
//go:embed django/shop/migrations/__init__.py django/shop/models.py django/shop/tasks.py
//go:embed django/shop/views.py django/tests/test_shop.py
//go:embed fastapi/README.md
//go:embed flask/README.md
//go:embed github-actions/README.md github-actions/coflux.yml github-actions/pyproject.toml
//go:embed github-actions/reports.py
//go:embed incremental-etl/.gitignore incremental-etl/README.md
//go:embed incremental-etl/sample_data.py incremental-etl/test_warehouse.py
//go:embed incremental-etl/warehouse.py
//go:embed kubernetes/.gitignore kubernetes/README.md kubernetes/kustomization.yaml
//go:embed kubernetes/namespace.yaml kubernetes/nodes.yaml kubernetes/workers/kustomization.yaml
//go:embed kubernetes/workers/workers.yaml
//go:embed notebook/README.md notebook/grid-search.ipynb
//go:embed order-payments/README.md order-payments/checkout.py order-payments/mock_services.py
//go:embed order-payments/test_checkout.py
//go:embed pools/README.md pools/batch-driver.sh pools/job.yaml pools/kubernetes.toml
//go:embed pools/podman.toml pools/rbac.yaml pools/slurm.sbatch pools/slurm.toml
//go:embed prometheus/README.md prometheus/alerts.yml
//go:embed slurm/README.md slurm/worker.sbatch
//go:embed support-agent/README.md support-agent/mock_api.py
//go:embed support-agent/support.py support-agent/test_support.py
//go:embed training/README.md training/model.py training/pyproject.toml training/training.py
var Files embed.FS
