//! Scenarios without the types of their system. Everything above a run uses them, so it is compiled
//! once for all systems.

use std::any::Any;
use std::borrow::Cow;
use std::cell::Cell;
use std::fmt::{self, Debug, Display};
use std::sync::Arc;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::{Deserializer, Error as _};
use serde::{Deserialize, Serialize, Serializer};

use super::sections::{Cluster, Expectation, Section, Workload};
use super::source_location::Path;
use super::validate::Validation;
use crate::faults::Selector;
use crate::names::NodeNames;

/// The types of the sections that belong to a system.
pub trait Sections {
    /// [`SystemUnderTest::Cluster`](crate::sut::SystemUnderTest::Cluster).
    type Cluster;
    /// [`SystemUnderTest::Workload`](crate::sut::SystemUnderTest::Workload).
    type Workload;
    /// [`SystemUnderTest::Budget`](crate::sut::SystemUnderTest::Budget).
    type Budget;
    /// [`SystemUnderTest::Expectation`](crate::sut::SystemUnderTest::Expectation).
    type Expectation;
}

/// The sections of any system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Untyped;

impl Sections for Untyped {
    type Cluster = Opaque<dyn AnyCluster>;
    type Workload = Opaque<dyn AnyWorkload>;
    type Budget = Opaque<dyn AnyBudget>;
    type Expectation = Opaque<dyn AnyExpectation>;
}

/// A section whose type only its system knows. Copies share it.
pub struct Opaque<T: ?Sized>(pub(super) Arc<T>);

/// The type of a section, of which only its system knows more.
#[derive(Debug)]
pub struct SectionType<T: ?Sized> {
    read: fn(&mut dyn erased_serde::Deserializer<'_>) -> Result<Arc<T>, erased_serde::Error>,
    schema: fn(&mut SchemaGenerator) -> Schema,
}

// Derived, these would need `T: Copy`.
impl<T: ?Sized> Copy for SectionType<T> {}
impl<T: ?Sized> Clone for SectionType<T> {
    fn clone(&self) -> Self {
        *self
    }
}

/// The types of a system's sections.
#[derive(Clone, Copy, Debug)]
pub struct SectionTypes {
    cluster: SectionType<dyn AnyCluster>,
    workload: SectionType<dyn AnyWorkload>,
    budget: SectionType<dyn AnyBudget>,
    expectation: SectionType<dyn AnyExpectation>,
    default_cluster: fn() -> Arc<dyn AnyCluster>,
    default_budget: fn() -> Arc<dyn AnyBudget>,
}

thread_local! {
    /// Those of the scenario that this thread reads or describes, and only during that.
    static TYPES: Cell<Option<SectionTypes>> = const { Cell::new(None) };
}

impl SectionTypes {
    /// Those of the system `G`.
    #[must_use]
    pub fn of<G>() -> Self
    where
        G: Sections<Cluster: Cluster, Workload: Workload, Expectation: Expectation>,
        G::Budget: Section + Default,
    {
        Self {
            cluster: SectionType {
                read: |from| Ok(Arc::new(erased_serde::deserialize::<G::Cluster>(from)?)),
                schema: SchemaGenerator::subschema_for::<G::Cluster>,
            },
            workload: SectionType {
                read: |from| Ok(Arc::new(erased_serde::deserialize::<G::Workload>(from)?)),
                schema: SchemaGenerator::subschema_for::<G::Workload>,
            },
            budget: SectionType {
                read: |from| Ok(Arc::new(erased_serde::deserialize::<G::Budget>(from)?)),
                schema: SchemaGenerator::subschema_for::<G::Budget>,
            },
            expectation: SectionType {
                read: |from| Ok(Arc::new(erased_serde::deserialize::<G::Expectation>(from)?)),
                schema: SchemaGenerator::subschema_for::<G::Expectation>,
            },
            default_cluster: || Arc::new(G::Cluster::default()),
            default_budget: || Arc::new(G::Budget::default()),
        }
    }

    /// Calls `action`, which may read or describe scenarios with these sections.
    pub fn during<T>(self, action: impl FnOnce() -> T) -> T {
        let before = TYPES.replace(Some(self));
        let result = action();
        TYPES.set(before);
        result
    }
}

/// A section with a place in [`SectionTypes`].
pub trait HasType: AnySection {
    /// Its type there.
    fn type_in(types: &SectionTypes) -> SectionType<Self>;
}

impl HasType for dyn AnyCluster {
    fn type_in(types: &SectionTypes) -> SectionType<Self> {
        types.cluster
    }
}

impl HasType for dyn AnyWorkload {
    fn type_in(types: &SectionTypes) -> SectionType<Self> {
        types.workload
    }
}

impl HasType for dyn AnyBudget {
    fn type_in(types: &SectionTypes) -> SectionType<Self> {
        types.budget
    }
}

impl HasType for dyn AnyExpectation {
    fn type_in(types: &SectionTypes) -> SectionType<Self> {
        types.expectation
    }
}

/// A [`Section`] as an object.
pub trait AnySection: Debug + erased_serde::Serialize + Send + Sync {
    /// The section, for the system that it belongs to.
    fn as_any(&self) -> &dyn Any;

    /// Whether `other` is the same section with the same values.
    fn is_equal(&self, other: &dyn Any) -> bool;
}

/// A cluster that names its nodes.
pub trait HasNodes {
    /// The names of the nodes.
    fn names(&self) -> NodeNames;
}

/// Returns the new name of a node, or `None` if the node is gone.
pub type Rename<'a> = dyn Fn(&Selector) -> Option<Selector> + 'a;

/// An expectation, which mentions nodes.
pub trait HasSelectors {
    /// Renames all nodes in it. Returns `false` if one of them is gone.
    fn rename_nodes(&mut self, name: &Rename<'_>) -> bool;
}

/// A [`Cluster`] as an object.
pub trait AnyCluster: AnySection + HasNodes {
    /// The cluster with another number of servers.
    fn with_servers(&self, count: u8) -> Arc<dyn AnyCluster>;
    /// The cluster with another number of clients.
    fn with_clients(&self, count: u8) -> Arc<dyn AnyCluster>;
    /// See [`Cluster::validate`].
    fn validate_any(&self, validation: &mut Validation<'_>, path: &Path);
    /// See [`Cluster::plainer`].
    fn any_plainer(&self) -> Vec<Arc<dyn AnyCluster>>;
    /// See [`Cluster::smaller`].
    fn any_smaller(&self) -> Vec<Arc<dyn AnyCluster>>;
    /// See [`Cluster::crash_states`].
    fn any_crash_states(&self) -> Vec<Arc<dyn AnyCluster>>;
}

/// A [`Workload`] as an object.
pub trait AnyWorkload: AnySection {
    /// See [`Workload::requests`].
    fn any_requests(&self) -> u32;
    /// See [`Workload::with_requests`].
    fn with_any_requests(&self, count: u32) -> Arc<dyn AnyWorkload>;
    /// See [`Workload::validate`].
    fn validate_any(&self, validation: &mut Validation<'_>, path: &Path);
    /// See [`Workload::plainer`].
    fn any_plainer(&self) -> Vec<Arc<dyn AnyWorkload>>;
}

/// A section that a file may leave out.
pub trait IsDefault {
    /// Whether all values are the default ones.
    fn is_default(&self) -> bool;
}

/// A fault budget as an object.
pub trait AnyBudget: AnySection + IsDefault {}

/// A [`Expectation`] as an object.
pub trait AnyExpectation: AnySection + Display {
    /// See [`Expectation::validate`].
    fn validate_any(&self, validation: &mut Validation<'_>, path: &Path);
    /// The expectation with other names. `None` if one of its nodes is gone.
    fn renamed(&self, name: &Rename<'_>) -> Option<Arc<dyn AnyExpectation>>;
}

impl<T: Section> AnySection for T {
    fn as_any(&self) -> &dyn Any {
        self
    }

    fn is_equal(&self, other: &dyn Any) -> bool {
        other.downcast_ref::<T>() == Some(self)
    }
}

impl<C: Cluster> HasNodes for C {
    fn names(&self) -> NodeNames {
        self.node_names()
    }
}

impl HasNodes for Opaque<dyn AnyCluster> {
    fn names(&self) -> NodeNames {
        self.0.names()
    }
}

impl<C: Cluster> AnyCluster for C {
    fn with_servers(&self, count: u8) -> Arc<dyn AnyCluster> {
        let mut changed = self.clone();
        changed.set_servers(count);
        Arc::new(changed)
    }

    fn with_clients(&self, count: u8) -> Arc<dyn AnyCluster> {
        let mut changed = self.clone();
        changed.set_clients(count);
        Arc::new(changed)
    }

    fn validate_any(&self, validation: &mut Validation<'_>, path: &Path) {
        self.validate(validation, path);
    }

    fn any_plainer(&self) -> Vec<Arc<dyn AnyCluster>> {
        self.plainer().into_iter().map(|it| -> Arc<dyn AnyCluster> { Arc::new(it) }).collect()
    }

    fn any_smaller(&self) -> Vec<Arc<dyn AnyCluster>> {
        self.smaller().into_iter().map(|it| -> Arc<dyn AnyCluster> { Arc::new(it) }).collect()
    }

    fn any_crash_states(&self) -> Vec<Arc<dyn AnyCluster>> {
        self.crash_states().into_iter().map(|it| -> Arc<dyn AnyCluster> { Arc::new(it) }).collect()
    }
}

impl<W: Workload> AnyWorkload for W {
    fn any_requests(&self) -> u32 {
        self.requests()
    }

    fn with_any_requests(&self, count: u32) -> Arc<dyn AnyWorkload> {
        Arc::new(self.with_requests(count))
    }

    fn validate_any(&self, validation: &mut Validation<'_>, path: &Path) {
        self.validate(validation, path);
    }

    fn any_plainer(&self) -> Vec<Arc<dyn AnyWorkload>> {
        self.plainer().into_iter().map(|it| -> Arc<dyn AnyWorkload> { Arc::new(it) }).collect()
    }
}

impl<T: Default + PartialEq> IsDefault for T {
    fn is_default(&self) -> bool {
        *self == T::default()
    }
}

impl IsDefault for Opaque<dyn AnyBudget> {
    fn is_default(&self) -> bool {
        self.0.is_default()
    }
}

impl<B: Section + Default> AnyBudget for B {}

impl<E: Expectation> AnyExpectation for E {
    fn validate_any(&self, validation: &mut Validation<'_>, path: &Path) {
        self.validate(validation, path);
    }

    fn renamed(&self, name: &Rename<'_>) -> Option<Arc<dyn AnyExpectation>> {
        let mut changed = self.clone();
        changed.rename_nodes(name).then(|| -> Arc<dyn AnyExpectation> { Arc::new(changed) })
    }
}

impl<E: Expectation> HasSelectors for E {
    fn rename_nodes(&mut self, name: &Rename<'_>) -> bool {
        self.rename(&mut |word| word.rename(name))
    }
}

impl HasSelectors for Opaque<dyn AnyExpectation> {
    fn rename_nodes(&mut self, name: &Rename<'_>) -> bool {
        self.0.renamed(name).map(|renamed| self.0 = renamed).is_some()
    }
}

impl<T: ?Sized> Clone for Opaque<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T: ?Sized + AnySection> Debug for Opaque<T> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}

impl<T: ?Sized + AnySection> PartialEq for Opaque<T> {
    fn eq(&self, other: &Self) -> bool {
        self.0.is_equal(other.0.as_any())
    }
}

impl<T: ?Sized + AnySection> Eq for Opaque<T> {}

impl<T: ?Sized + AnySection> Serialize for Opaque<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        erased_serde::serialize(&*self.0, serializer)
    }
}

fn types_of_system() -> SectionTypes {
    TYPES.get().expect("called inside of `SectionTypes::during`")
}

/// A section that a file may leave out.
pub trait Optional {
    /// What the system of the scenario assumes then.
    fn default_of_system() -> Self;
}

impl Optional for Opaque<dyn AnyCluster> {
    fn default_of_system() -> Self {
        Self((types_of_system().default_cluster)())
    }
}

impl Optional for Opaque<dyn AnyBudget> {
    fn default_of_system() -> Self {
        Self((types_of_system().default_budget)())
    }
}

impl<'de, T: ?Sized + HasType> Deserialize<'de> for Opaque<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut erased = <dyn erased_serde::Deserializer<'_>>::erase(deserializer);
        (T::type_in(&types_of_system()).read)(&mut erased).map(Self).map_err(D::Error::custom)
    }
}

impl<T: ?Sized + HasType> JsonSchema for Opaque<T> {
    fn schema_name() -> Cow<'static, str> {
        "Section".into()
    }

    fn inline_schema() -> bool {
        true
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        (T::type_in(&types_of_system()).schema)(generator)
    }
}

impl Display for Opaque<dyn AnyExpectation> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        Display::fmt(&*self.0, formatter)
    }
}

impl<T: ?Sized + AnySection> Opaque<T> {
    /// The section with its type.
    ///
    /// # Panics
    ///
    /// When the section belongs to another system.
    #[must_use]
    pub fn get<S: Section>(&self) -> &S {
        self.0.as_any().downcast_ref().expect("a scenario belongs to one system")
    }
}

impl Opaque<dyn AnyCluster> {
    /// The number of servers.
    #[must_use]
    pub fn servers(&self) -> u8 {
        self.names().servers
    }

    /// The number of clients.
    #[must_use]
    pub fn clients(&self) -> u8 {
        self.names().clients
    }

    /// See [`Cluster::crash_states`].
    #[must_use]
    pub fn crash_states(&self) -> Vec<Self> {
        self.0.any_crash_states().into_iter().map(Self).collect()
    }

    pub(crate) fn edit<C: Cluster>(&mut self, edit: impl FnOnce(&mut C)) {
        let mut cluster = self.get::<C>().clone();
        edit(&mut cluster);
        self.0 = Arc::new(cluster);
    }

    /// Changes the number of servers.
    pub fn set_servers(&mut self, count: u8) {
        self.0 = self.0.with_servers(count);
    }

    /// Changes the number of clients.
    pub fn set_clients(&mut self, count: u8) {
        self.0 = self.0.with_clients(count);
    }

    pub(super) fn validate(&self, validation: &mut Validation<'_>, path: &Path) {
        self.0.validate_any(validation, path);
    }

    /// Clusters in which one more value has its default.
    #[must_use]
    pub fn plainer(&self) -> Vec<Self> {
        self.0.any_plainer().into_iter().map(Self).collect()
    }

    /// Clusters in which rare events need fewer requests.
    #[must_use]
    pub fn smaller(&self) -> Vec<Self> {
        self.0.any_smaller().into_iter().map(Self).collect()
    }
}

impl Opaque<dyn AnyWorkload> {
    /// The number of requests of all clients together before the faults stop.
    #[must_use]
    pub fn requests(&self) -> u32 {
        self.0.any_requests()
    }

    /// The same workload with another number of requests.
    #[must_use]
    pub fn with_requests(&self, count: u32) -> Self {
        Self(self.0.with_any_requests(count))
    }

    pub(super) fn validate(&self, validation: &mut Validation<'_>, path: &Path) {
        self.0.validate_any(validation, path);
    }

    /// Simpler workloads.
    #[must_use]
    pub fn plainer(&self) -> Vec<Self> {
        self.0.any_plainer().into_iter().map(Self).collect()
    }
}

impl Opaque<dyn AnyExpectation> {
    pub(super) fn validate(&self, validation: &mut Validation<'_>, path: &Path) {
        self.0.validate_any(validation, path);
    }
}
